/** Bugs in whole nodes: the client's port, peers and formation. */
import type { Bugs } from './support/mutant.js'

export const BUGS: Bugs = {
  'feature-without-the-silent': {
    file: 'node/members/membership.ts',
    find: `      if (readable === null) return \`\${what}: \${name} has not been heard from since \${own} started\`
`,
    replace: `      if (readable === null) continue
`,
    why: 'A feature is enabled although a member that was not heard of may be of an earlier release, which then cannot read the log.',
    caughtBy: { test: { file: 'node/features.test.ts', title: 'a feature can be enabled once' } },
  },
  'lookup-for-each-dial': {
    file: 'rpc/resolver.ts',
    find: 'this.#running.get(host) ?? this.#lookUp(host, name)',
    replace: 'this.#lookUp(host, name)',
    why: "Each dial adds a lookup of a name that hangs, and those of healthy peers wait behind them in Node's pool.",
    caughtBy: { mode: 'raft-nodes' },
  },
  'last-address-forgotten': {
    file: 'rpc/resolver.ts',
    find: 'if (name.addresses === null) throw error',
    replace: 'if (name.addresses === null || error !== null) throw error',
    why: 'Members whose addresses have not changed cannot connect again while DNS is down.',
    caughtBy: {
      mode: 'raft-nodes',
      rare: true,
      test: { file: 'rpc/resolver.test.ts', title: 'keeps the address if the server fails' },
    },
  },
  'lock-after-one-wait': {
    file: 'server/etcd/concurrency/lock-order.ts',
    find: '    if (before.kv === null) return before.revision\n',
    replace: `      const state = place as { waited?: boolean }
      if (before.kv === null || state.waited === true) return before.revision
      state.waited = true
`,
    why: 'A waiting client gets the lock once the key before its own is deleted, although another client still holds it.',
    caughtBy: {
      test: { file: 'server/etcd/concurrency.test.ts', title: 'stay with their holder' },
    },
  },
  'lock-retry-does-not-write': {
    file: 'server/etcd/concurrency/lock-order.ts',
    find: 'createdAt(key, rev), [putOp(key, value, lease)])',
    replace: 'createdAt(key, rev), [])',
    why: 'A cancelled Lock deletes the key with which its retry holds the lock (this happened).',
    caughtBy: {
      test: { file: 'server/etcd/concurrency.test.ts', title: 'with which a retry holds' },
    },
  },
  'lock-last-writer-deletes': {
    file: 'server/etcd/concurrency/lock-order.ts',
    find: 'written === rev ? deleteOp(key) :',
    replace: 'written >= rev ? deleteOp(key) :',
    why: 'A cancelled Lock deletes the key with which an earlier call holds the lock.',
    caughtBy: {
      test: { file: 'server/etcd/concurrency.test.ts', title: 'with which an earlier call holds' },
    },
  },
  'machine-applies-with-its-own-version': {
    file: 'machine/machine.ts',
    find: '      version: this.#cluster.version,\n    }\n    if (this.raise',
    replace: '      version: this.identity.version,\n    }\n    if (this.raise',
    why: 'New code replays old entries by its new rules, so a deploy changes the past.',
    caughtBy: { mode: 'raft-deploys' },
  },
  'machine-check-by-its-own-version': {
    file: 'node/requests/requests.ts',
    find: 'command, members.machines.version)',
    replace: 'command, members.machines.own().version)',
    why: 'A member with new code lets a new command into the log while others still run the old code.',
    caughtBy: { mode: 'raft-deploys' },
  },
  'machine-check-skipped': {
    file: 'node/requests/requests.ts',
    find: '      this.check(command)\n',
    replace: '',
    why: "A client's malformed command enters the log.",
    caughtBy: { mode: 'raft-deploys' },
  },
  'machine-of-a-peer-ignored': {
    file: 'node/members/machines.ts',
    find: 'if (!areMachinesCompatible(own.name, theirs.name))',
    replace: 'if (!areMachinesCompatible(own.name, own.name))',
    why: 'A member with another state machine votes, and may lead.',
    caughtBy: { mode: 'raft-deploys' },
  },
  'machine-of-the-directory-ignored': {
    file: 'node/data/machine-record.ts',
    find: 'dataDir.identity.machine ?? own',
    replace: 'own',
    why: 'Another state machine, or older code, applies the log of a directory.',
    caughtBy: { mode: 'raft-deploys' },
  },
  'machine-refusal-sent-again': {
    file: 'client/pbft/engine.ts',
    find: "    this.#runner.feed({ type: 'Abort', id: operation.id })\n",
    replace: '',
    why: 'A client repeats a command that it has reported as refused, and the next version executes it.',
    caughtBy: { mode: 'pbft-deploys' },
  },
  'machine-version-lost-in-a-snapshot': {
    file: 'machine/cluster-state.ts',
    find: '    this.#version = saved.version ?? FIRST_VERSION\n',
    replace: '',
    why: 'A member that starts from a snapshot goes back to the first rules.',
    caughtBy: { mode: 'raft-deploys' },
  },
  'machine-version-raised-by-one-member': {
    file: 'node/members/machines.ts',
    find: 'Math.min(...[this.#node.name,',
    replace: 'Math.max(...[this.#node.name,',
    also: [{ find: 'if (this.#versionOf(id) < version)', replace: 'if (version < 0)' }],
    why: 'The version rises with the first member that has it, and the others stop.',
    caughtBy: { mode: 'raft-deploys' },
  },
  'member-proof-not-needed-twice': {
    file: 'node/members/copy-detector.ts',
    find: 'return !isProven && this.#proven.get(start.id) === start.incarnation',
    replace: 'return !isProven && start.incarnation < 0',
    why: 'A peer that has proved its identity may connect without proof later, so a recorded Hello is accepted as one of an older release.',
    caughtBy: {
      test: {
        file: 'formation/forming.test.ts',
        title:
          'a start that has been proved is rejected without a proof, but the next one may be of an earlier release',
      },
    },
    attack: { numbers: [], defence: 'a peer that has proved its identity must do so each time' },
  },
  'node-accepts-before-it-serves': {
    file: 'node/ports/listen.ts',
    find: 'const ready = node.status.readiness.connectable',
    replace: 'const ready = Promise.resolve()',
    why: "A member accepts etcd's clients before it can serve them, so they do not use another one.",
    caughtBy: { mode: 'raft-nodes' },
  },
  'node-believes-a-strangers-user': {
    file: 'node/members/forwarded-changes.ts',
    find: 'const standing = callerTrustOf({ certificate, isSealed }, port, node.members.list)',
    replace: "const standing = 'member'",
    why: 'The peer port believes the user that a request names, without a proof that a member sent it.',
    caughtBy: { mode: 'raft-nodes' },
  },
  'node-ended-token-changes-users': {
    file: 'server/etcd/users/identity.ts',
    find: 'if (needsRoot(command)) await this.confirmToken(call)',
    replace: '',
    why: 'A simple token of root still changes users after its password was changed, at a member that has not heard of that.',
    caughtBy: {
      mode: 'raft-nodes',
      rare: true,
      test: { file: 'server/etcd/users/ended-tokens.test.ts', title: 'for an ended simple token' },
    },
  },
  'node-first-writes-fail-together': {
    file: 'node/requests/session-client.ts',
    find: "while (session !== null && 'type' in session && isUnanswered(session))",
    replace: 'while (false)',
    why: "A member's first writes share one attempt to open a session, and all fail when its time is over.",
    caughtBy: {
      mode: 'raft-nodes',
      rare: true,
      test: { file: 'node/session-client.test.ts', title: 'fails no command with time left' },
    },
  },
  'node-late-login-counts-as-rejected': {
    file: 'client/etcd/login.ts',
    find: "verdictOfError(error).type === 'Rejected' &&",
    replace: 'error.code !== Code.UNAVAILABLE &&',
    why: "A login that times out counts as a wrong password, and the client's watches end for good.",
    caughtBy: {
      test: {
        file: 'client/etcd-login.test.ts',
        title: 'unless the last login was rejected: status 4',
      },
    },
  },
  'node-long-names-refused': {
    file: 'consensus/raft/member-changes.ts',
    find: "if (bytes > CONFIGURATION_BYTES_MAX) return 'too-long'",
    replace: "if (bytes > 1_300) return 'too-long'",
    why: 'The members of a cluster with long names cannot be changed, not even to fewer.',
    caughtBy: { mode: 'raft-nodes' },
  },
  'node-new-leader-is-a-stranger': {
    file: 'rpc/communicator/incoming.ts',
    find: 'const isNew = isNewMember(host, hello)',
    replace: 'const isNew = false',
    why: 'A member that was down while another was added refuses it, and never catches up while that one leads.',
    caughtBy: {
      mode: 'raft-nodes',
      test: {
        file: 'communicator/communicator.test.ts',
        title: 'is a peer until the log has removed it',
      },
    },
  },
  'node-no-space-ends-by-itself': {
    file: 'node/data/space-guard.ts',
    find: 'this.#isOver(this.#rejectedBytes)',
    replace: 'this.#isOver(0)',
    why: 'NOSPACE ends although nothing was freed, and the same write is rejected again.',
    caughtBy: {
      mode: 'raft-nodes',
      rare: true,
      test: {
        file: 'node/space-guard.test.ts',
        title: 'when there is space for what was rejected',
      },
    },
  },
  'node-old-jwt-changes-users': {
    file: 'machine/auth/permit.ts',
    find: 'caller.mustBeCurrent === true && caller.revision < auth.revision',
    replace: 'false',
    why: 'A JSON Web Token of root still changes users after its password was changed, at a member that has not heard of that.',
    caughtBy: {
      mode: 'raft-nodes',
      rare: true,
      test: {
        file: 'server/etcd/users/ended-tokens.test.ts',
        title: 'is checked again when it is applied',
      },
    },
  },
  'node-ready-before-its-users': {
    file: 'node/status/status.ts',
    find: "lacksUsers ? 'the first users are being created' : null",
    replace: 'null',
    why: 'A new cluster is ready before root exists, so the first login fails.',
    caughtBy: { mode: 'raft-nodes' },
  },
  'node-session-of-anybody': {
    file: 'machine/machine.ts',
    find: 'if (session.user !== user && !mayTakeOver(session.user, user)) return false',
    replace: '',
    why: "Any user may name any session, and so reads another's answers and uses up its numbers.",
    caughtBy: { mode: 'raft-nodes' },
  },
  'node-starts-without-its-log-end': {
    file: 'replica/recovery.ts',
    find: 'consensus.protocol.hasLostEnd(records, committed)',
    replace: 'false',
    why: 'A node starts and votes although its log ends before the entry in its commit mark.',
    caughtBy: {
      mode: 'raft-nodes',
      rare: true,
      test: { file: 'replica/recovery.test.ts', title: 'is refused (the node is alone' },
    },
  },
  'node-status-before-catching-up': {
    file: 'server/etcd/maintenance-service.ts',
    find: 'function requireCaughtUp(',
    replace: 'function requireCaughtUp() {}\nfunction unused(',
    why: 'Status of a restarted member reports an older revision than it did before.',
    caughtBy: {
      mode: 'raft-nodes',
      rare: true,
      test: { file: 'server/etcd/caught-up.test.ts', title: 'hashes and its status' },
    },
  },
  'node-writes-wait-for-the-snapshot': {
    file: 'consensus/raft/log-space.ts',
    find: 'if (s.takingSnapshot === null) return false',
    replace: 'return false',
    why: 'Writers use all space of the log at once, and then fail until the snapshot is complete.',
    caughtBy: {
      mode: 'raft-nodes',
      rare: true,
      test: { file: 'consensus/log-space.test.ts', title: 'the log grows as the writing proceeds' },
    },
  },
  'pbft-each-start-written-down': {
    file: 'node/members/copy-detector.ts',
    find: 'now - before < START_MS_MIN',
    replace: 'now - before < 0',
    why: 'Every start number that a peer reports is written to disk at once, so a faulty replica can block the others with syncs.',
    caughtBy: {
      test: {
        file: 'formation/forming.test.ts',
        title: '29: a member that sends new starts all the time causes only one write',
      },
    },
    attack: {
      numbers: [29],
      defence: 'a replica writes at most a few reported start numbers of a member per second',
    },
  },
  'port-opens-before-catching-up': {
    file: 'node/status/readiness.ts',
    find: '    if (this.hasStarted || !isCaughtUp) return\n',
    replace:
      '    if (this.leaderlessMs(now) >= LEADERLESS_MS) this.#isConnectable()\n    if (this.hasStarted || !isCaughtUp) return\n',
    why: 'A member without a leader accepts clients after 5 s although it cannot even serve stale reads.',
    caughtBy: {
      test: { file: 'node/readiness.test.ts', title: 'however long there is no leader' },
    },
  },
  'port-opens-without-a-leader': {
    file: 'node/ports/listen.ts',
    find: 'node.status.readiness.connectable',
    replace: 'node.status.readiness.caughtUp',
    why: 'A member accepts clients as soon as it has caught up, so their writes wait there while other members have a leader.',
    caughtBy: {
      mode: 'raft-nodes',
      test: { file: 'self-test/nodes/lone-restart.test.ts', title: 'a lone member of raft' },
    },
  },
  'port-stays-closed-without-a-leader': {
    file: 'node/ports/listen.ts',
    find: 'node.status.readiness.connectable',
    replace: 'node.status.readiness.started',
    why: 'A member without a leader never accepts clients, although it could serve stale reads.',
    caughtBy: {
      test: { file: 'self-test/nodes/lone-restart.test.ts', title: 'a lone member of raft' },
    },
  },
  'port-wait-counts-from-zero': {
    file: 'node/start-node.ts',
    find: '  node.status.begin()\n',
    replace: '',
    why: 'The wait for a leader includes the time in which the log was read, so after a slow start there is none.',
    caughtBy: {
      test: { file: 'self-test/nodes/lone-restart.test.ts', title: 'a lone member of raft' },
    },
  },
  'port-wait-ignores-the-last-leader': {
    file: 'node/status/readiness.ts',
    find: '    if (orders) this.#orderedAt = now\n',
    replace: '',
    why: 'A member that loses its leader while it catches up accepts clients without waiting for the next.',
    caughtBy: { test: { file: 'node/readiness.test.ts', title: 'count from the last one' } },
  },
  'port-opens-without-a-quorum': {
    file: 'node/status/status.ts',
    find: 'orders: this.cannotOrder() === null && mayStart',
    replace: 'orders: this.leaderKnown',
    why: 'A PBFT replica accepts clients because it knows the primary of its view, although it reaches no other replica.',
    caughtBy: {
      test: { file: 'self-test/nodes/lone-restart.test.ts', title: 'a lone member of pbft' },
    },
  },
  'port-opens-to-any-settings': {
    file: 'rpc/clients.ts',
    find: 'limits !== null && limits.streamsMax === Number.POSITIVE_INFINITY',
    replace: 'limits !== null',
    why: "Clients in Java and C are taken for Quorate's, and get a connection to a member that cannot serve them.",
    caughtBy: { test: { file: 'rpc/go-client.test.ts', title: 'a client that limits streams' } },
  },
  'node-does-not-renew-its-mark': {
    file: 'node/open.ts',
    find: '  storage.commitFile.begin()\n',
    replace: '',
    why: 'A node that restarts twice without a leader finds no mark of its last start, and serves no stale reads.',
    caughtBy: {
      test: { file: 'self-test/nodes/lone-restart.test.ts', title: 'a lone member of raft' },
    },
  },
}
