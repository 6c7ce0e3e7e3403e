"""Tests a running cluster from outside, with only a gRPC library and the files in proto/. It cuts the
leader off, checks that only the majority commits, heals the partition, and compares the nodes.

It needs `pip install grpcio-tools`, or Debian's python3-grpcio, python3-protobuf and protobuf-compiler.
The cluster is that of `quorate dev`, with either protocol.
"""
import argparse
import shutil
import subprocess
import sys
import tempfile
import time
import uuid
from pathlib import Path

import grpc

CALL_SECONDS = 3
STEP_SECONDS = 60
# What a node answers if it does not lead, or reaches no quorum.
NO_QUORUM = {"FAILED_PRECONDITION", "UNAVAILABLE", "UNKNOWN", "DEADLINE_EXCEEDED"}


def load_protos(folder):
    """Compiles the messages. A real project does this once, in its build."""
    protoc = ["protoc"] if shutil.which("protoc") else [sys.executable, "-m", "grpc_tools.protoc"]
    files = ["quorate/v1/quorate.proto", "quorate/v1/faults.proto"]
    if not (folder / files[0]).exists():
        sys.exit(f"{folder} has no {files[0]}: name Quorate's folder proto with --proto")
    with tempfile.TemporaryDirectory() as out:
        subprocess.run([*protoc, f"-I{folder}", f"--python_out={out}", *files], check=True)
        sys.path.insert(0, out)
        from quorate.v1 import faults_pb2, quorate_pb2
    return quorate_pb2, faults_pb2


class Member:
    def __init__(self, endpoint):
        self.channel = grpc.insecure_channel(endpoint, [("grpc.enable_http_proxy", 0)])
        self.name = self.status().name

    def call(self, method, request, response_type):
        send = self.channel.unary_unary(f"/quorate.v1.{method}")
        return response_type.FromString(send(request.SerializeToString(), timeout=CALL_SECONDS))

    def status(self):
        return self.call("Quorate/Status", api.StatusRequest(), api.StatusResponse)

    def submit(self, **command):
        """Returns the response, or the error of a node that cannot commit now. Raises any other error."""
        try:
            return self.call("Quorate/SubmitCommand", api.SubmitCommandRequest(**command), api.SubmitCommandResponse)
        except grpc.RpcError as error:
            if error.code().name in NO_QUORUM:
                return error
            raise

    def block(self, peers):
        """The partition ends by itself, should this script be killed."""
        names = [peer.name for peer in peers]
        request = faults.SetPartitionRequest(blocked_node_ids=names, ttl_ms=5 * STEP_SECONDS * 1000)
        self.call("FaultInjection/SetPartition", request, faults.SetPartitionResponse)


def failed(response):
    return isinstance(response, grpc.RpcError)


def attempts(what):
    """Repeats the body of a loop until it leaves the loop."""
    end = time.monotonic() + STEP_SECONDS
    while time.monotonic() < end:
        yield
        time.sleep(0.1)
    raise TimeoutError(f"timed out waiting for {what}")


def commit(members, **command):
    """Sends a command to the members in turn. That is safe only if it may be executed twice."""
    for _ in attempts("a commit"):
        for member in members:
            response = member.submit(**command)
            if not failed(response):
                return response


def find_leader(members, protocol):
    """A Raft follower names the leader when it rejects a command. PBFT's backups accept commands."""
    by_name = {member.name: member for member in members}
    for _ in attempts("a leader"):
        for member in members:
            response = member.submit(get={"key": "partition-test"})
            if failed(response):
                name = dict(response.trailing_metadata() or ()).get("quorate-leader-name")
                how = f"rejects a command: {response.details()}"
            elif protocol == "pbft":
                name = member.status().leader
                how = f"reports that {name} is the primary"
            else:
                continue
            if name in by_name:
                print(member.name, how)
                return by_name[name]


def main(endpoint):
    first = Member(endpoint)
    for _ in attempts("the addresses of all nodes"):
        report = first.status()
        if report.leader and all(peer.client_endpoint for peer in report.peers):
            break
    members = [first, *(Member(peer.client_endpoint) for peer in report.peers)]
    assert len(members) >= 3, "the test needs at least three nodes"
    key = f"partition-test/{uuid.uuid4()}"
    minority_key = f"{key}/minority"

    leader = find_leader(members, report.protocol)
    majority = [member for member in members if member is not leader]
    commit([leader, *majority], put={"key": key, "value": "before"})
    print(f"{len(members)} nodes on {report.protocol} commit a write")

    try:
        # A node drops only what it sends, so both sides get a list.
        leader.block(majority)
        for member in majority:
            member.block([leader])
        alone = leader.submit(put={"key": minority_key, "value": "alone"})
        assert failed(alone), f"{leader.name} has committed without a quorum"
        print(f"{leader.name} is cut off, and cannot commit: {alone.code().name}")

        commit(majority, put={"key": key, "value": "during"})
        successor = find_leader(majority, report.protocol)
        assert not commit(majority, get={"key": minority_key}).get.found
        assert failed(leader.submit(get={"key": key})), "the minority has served a read"
        print(f"the majority commits under {successor.name}, without the write to {leader.name}")
    finally:
        for member in members:
            member.block([])

    # The write that timed out has an unknown outcome. It may still be executed, but then on all nodes.
    for _ in attempts("equal states"):
        reports = [member.status() for member in members]
        states = {f"entry {one.applied_index}, state hash {one.state_hash}" for one in reports}
        if len(states) == 1:
            break
    assert commit([leader, *majority], get={"key": key}).get.value == "during"
    print(f"healed: all {len(members)} nodes are at {states.pop()}")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("endpoint", nargs="?", default="127.0.0.1:2379", help="the client port of any node")
    parser.add_argument("--proto", type=Path, default=Path(__file__).resolve().parent / "../../proto")
    arguments = parser.parse_args()
    api, faults = load_protos(arguments.proto.resolve())
    main(arguments.endpoint)
