#!/bin/sh
# Starts deploy/quorate.service under a systemd of its own, in namespaces that end with it. Needs root, and runs beside any other.
# Usage: systemd.sh FOLDER, from the project's root; FOLDER is empty and gets the node's data.
set -e
# With version 1 of control groups, a group of its own hides other processes from this systemd. With version 2 the namespace does.
own=/sys/fs/cgroup/systemd/quorate-$$
if [ -d /sys/fs/cgroup/systemd ]; then
  mkdir "$own"
  trap 'find "$own" -depth -type d -exec rmdir {} +' EXIT
fi
sh -c '[ ! -d "$1" ] || echo $$ > "$1/cgroup.procs"; shift; exec "$@"' sh "$own" unshare --pid --mount --net --cgroup --fork --mount-proc --kill-child sh -e -c '
  ip link set lo up
  # As at the start of a system. Otherwise a service cannot see its credentials.
  mount --make-rshared /
  mount -t tmpfs run /run
  mkdir -p /run/user/0 /run/systemd/system
  if [ -d /sys/fs/cgroup/systemd ]; then
    umount -l /sys/fs/cgroup/systemd
    mount -t cgroup -o none,name=systemd cgroup /sys/fs/cgroup/systemd
  fi
  # The place where `npm install --global` installs it.
  mount -t tmpfs bin /usr/local/bin
  ln -s "$PWD/bin/quorate.js" /usr/local/bin/quorate
  export HOME="$1" XDG_RUNTIME_DIR=/run/user/0
  units="$HOME/.config/systemd/user"
  mkdir -p "$units/quorate.service.d"
  cp deploy/quorate.service "$units/"
  # A user manager cannot switch users. It has to accept the notifications of the main process.
  printf "[Service]\nDynamicUser=no\nNotifyAccess=main\n" > "$units/quorate.service.d/test.conf"
  quorate pki --protocol raft --nodes n1 --clients alice --dir "$HOME/pki" > /dev/null
  cp "$HOME/pki/n1.crt" "$HOME/pki/tls.crt"
  mv "$HOME/pki/n1.tls.key" "$HOME/pki/tls.key"
  /lib/systemd/systemd --user 2> "$HOME/systemd.log" &
  until systemctl --user is-system-running > /dev/null 2>&1 || [ -S /run/user/0/systemd/private ]; do sleep 0.1; done
  systemctl --user start quorate
  echo "state: $(systemctl --user is-active quorate)"
  quorate put hello systemd --endpoints 127.0.0.1:2379 > /dev/null
  systemctl --user restart quorate
  echo "after a restart: $(quorate get hello --print-value-only --endpoints 127.0.0.1:2379)"
  printf "Environment=ETCD_DATA_DIR=$HOME/chosen\n" >> "$units/quorate.service.d/test.conf"
  systemctl --user daemon-reload
  systemctl --user restart quorate
  echo "with ETCD_DATA_DIR: $(quorate get hello --print-value-only --endpoints 127.0.0.1:2379)"
  systemctl --user stop quorate
  identity=$(find "$HOME" -name node.json)
  mv "${identity%/node.json}" "$HOME/chosen"
  systemctl --user start quorate
  echo "moved there: $(quorate get hello --print-value-only --endpoints 127.0.0.1:2379)"
  sed "s#/etc/quorate#$HOME/pki#" deploy/quorate-tls.conf > "$units/quorate.service.d/tls.conf"
  printf "Environment=QUORATE_LISTEN_CLIENT_URLS=https://127.0.0.1:2379\n" >> "$units/quorate.service.d/test.conf"
  systemctl --user daemon-reload
  systemctl --user restart quorate
  cd "$HOME/pki"
  export QUORATE_CACERT=ca.crt QUORATE_CERT=alice.crt QUORATE_KEY=alice.tls.key
  echo "over TLS: $(quorate get hello --print-value-only --endpoints 127.0.0.1:2379)"
  systemctl --user stop quorate
  echo "result: $(systemctl --user show --property=Result --value quorate)"

  unset QUORATE_CACERT QUORATE_CERT QUORATE_KEY
  rm "$units/quorate.service.d/tls.conf"
  show() { systemctl --user show --property="$1" --value quorate; }
  # Starts with a further variable, and prints the exit code of the first attempt.
  fails_with() {
    systemctl --user stop quorate
    echo "Environment=$1" >> "$units/quorate.service.d/test.conf"
    systemctl --user daemon-reload
    systemctl --user start quorate 2> /dev/null || true
    show ExecMainStatus
  }
  settled() {
    for _ in $(seq 600); do case $(show ActiveState) in active | failed) break ;; *) sleep 0.1 ;; esac; done
    show ActiveState
  }
  code=$(fails_with "QUORATE_LISTEN_CLIENT_URLS=http://192.0.2.1:2379 QUORATE_INSECURE=true")
  ip address add 192.0.2.1/32 dev lo
  echo "a late address: $code, then $(settled)"
  mkdir "$HOME/small"
  mount -t tmpfs -o size=4k small "$HOME/small"
  echo full > "$HOME/small/other"
  code=$(fails_with "ETCD_DATA_DIR=$HOME/small")
  mount -o remount,size=256m "$HOME/small"
  echo "a full disk: $code, then $(settled)"
  echo "refused data: $(fails_with QUORATE_NAME=other), then $(settled)"
' sh "$1"
