"""Lock clients contend for one name during failovers of Holdfast and, as a control, of Redis.

Each contender reports when it holds the lock, and keeps it until it is told to release it. An overlap is a
report that arrives while another contender has not been told yet.
"""

import itertools
import json
import os
import queue
import signal
import socket
import subprocess
import sys
import threading
import time
from contextlib import ExitStack, contextmanager, nullcontext, suppress

import psutil
import redis
from test_redis_proxy import CACHE, CLIENTS, dev, proxy

from conftest import BINARY, TIMEOUT, Process, eventually, free_port

NAME = "contended"
TTL_MS = "6000"
HOLD_AFTER_FAULT = 2  # seconds


class Relay:
    """A TCP load balancer, which takes the ports in turn and skips those that refuse a connection."""

    def __init__(self, *ports):
        self.ports, self.lossy = list(ports), False
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self):
        with suppress(OSError):
            for turn in itertools.count():
                client, _ = self.listener.accept()
                try:
                    server = socket.create_connection(
                        ("127.0.0.1", self.ports[turn % len(self.ports)])
                    )
                except OSError:
                    client.close()
                    continue
                for ends in ((client, server), (server, client)):
                    threading.Thread(target=self._copy, args=ends, daemon=True).start()

    def _copy(self, source, target):
        with source, suppress(OSError):
            with suppress(OSError):
                while data := source.recv(65536):
                    if not self.lossy:
                        target.sendall(data)
            target.shutdown(socket.SHUT_RDWR)

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()


class Contest:
    def __init__(self, stack, port, endpoints=()):
        target = [f"127.0.0.1:{port}", NAME, TTL_MS]
        commands = {
            "redsync": [CACHE / "contender", "redsync", *target],
            "redislock": [CACHE / "contender", "redislock", *target],
            "node-redlock": ["node", CLIENTS / "node/contender.mjs", *target],
        }
        if endpoints:
            commands["sdk"] = [sys.executable, CLIENTS / "sdk_contender.py", NAME, *endpoints]
        self.contenders = {
            name: stack.enter_context(Process(*command)) for name, command in commands.items()
        }
        self.reports, self.grants, self.overlaps = queue.SimpleQueue(), 0, []
        for name in commands:
            threading.Thread(target=self._watch, args=[name], daemon=True).start()

    def _watch(self, name):
        for _ in iter(self.contenders[name].readline, None):
            self.reports.put(name)

    def await_holder(self, wanted):
        """Let the lock change hands until `wanted` has it."""
        deadline = time.monotonic() + TIMEOUT
        while (holder := self.reports.get(timeout=TIMEOUT)) != wanted:
            assert time.monotonic() < deadline, f"{wanted} never got the lock"
            self.hold(holder, 0.03)

    def hold(self, holder, seconds):
        self.grants += 1
        with suppress(queue.Empty):
            other = self.reports.get(timeout=seconds)
            self.overlaps.append((holder, other))
            self.contenders[other].send("release")
        self.contenders[holder].send("release")

    def fail_over(self, holder, system):
        """One replica falls behind, `holder` gets the lock, and the primary is killed."""
        with system.lagging_replica():
            self.hold(self.reports.get(timeout=TIMEOUT), 0)  # a grant that may have been replicated
            self.await_holder(holder)
            system.kill_primary()
        self.hold(holder, HOLD_AFTER_FAULT)


class Holdfast:
    def __init__(self, stack, directory):
        self.stack, self.directory = stack, directory
        self.endpoints = [
            node["clientUrl"] for node in stack.enter_context(dev(directory, "--nodes=3"))["nodes"]
        ]
        self.ports, self.proxies = [free_port(), free_port()], {}
        for port in self.ports:
            self._start_proxy(port)

    def _start_proxy(self, port):
        self.proxies[port], _ = self.stack.enter_context(proxy(",".join(self.endpoints), port=port))

    def kill_proxies(self):
        for port in self.ports:
            self.proxies[port].child.kill()
            self.proxies[port].child.wait()
            self._start_proxy(port)

    def _pids(self):
        """Return the process IDs of the leader and a follower, if all nodes are up."""
        command = [BINARY, "cluster", "status", "-ojson", "--endpoints", ",".join(self.endpoints)]
        members = json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout)[
            "members"
        ]
        if not all(member.get("reachable") for member in members):
            return None
        urls = {member["role"]: member["clientUrl"] for member in members}
        return [self._pid(urls[role]) for role in ("MEMBER_ROLE_LEADER", "MEMBER_ROLE_FOLLOWER")]

    def _pid(self, url):
        data = f"{self.directory}/n{self.endpoints.index(url) + 1}"
        processes = psutil.process_iter(["cmdline"])
        return next(process.pid for process in processes if data in (process.info["cmdline"] or ()))

    @contextmanager
    def lagging_replica(self):
        self.leader, follower = eventually(self._pids)
        os.kill(follower, signal.SIGSTOP)
        try:
            yield
        finally:
            os.kill(follower, signal.SIGCONT)

    def kill_primary(self):
        os.kill(self.leader, signal.SIGKILL)  # `holdfast dev` restarts it


class Redis:
    def __init__(self, stack, directory):
        self.ports = [free_port(), free_port()]
        self.link, self.front = Relay(self.ports[0]), Relay(self.ports[0])
        stack.callback(self.link.close)
        stack.callback(self.front.close)
        flags = ["--bind", "127.0.0.1", "--save", "", "--repl-diskless-sync-delay", "0", "--port"]
        self.primary = stack.enter_context(
            Process("redis-server", *flags, str(self.ports[0]), cwd=directory)
        )
        replica = [str(self.ports[1]), "--replicaof", "127.0.0.1", str(self.link.port)]
        lines = iter(
            stack.enter_context(Process("redis-server", *flags, *replica, cwd=directory)).readline,
            None,
        )
        assert any("Finished with success" in line for line in lines)
        # If the lag began later, a lock whose release was lost could block the replica for the whole test.
        self.link.lossy = True

    def lagging_replica(self):
        return nullcontext()

    def kill_primary(self):
        self.primary.child.kill()
        with redis.Redis("127.0.0.1", self.ports[1]) as replica:
            replica.execute_command("REPLICAOF", "NO", "ONE")
        self.front.ports = self.ports[1:]


def test_holdfast_has_no_overlap(tmp_path):
    with ExitStack() as stack:
        system = Holdfast(stack, tmp_path)
        front = Relay(*system.ports)
        stack.callback(front.close)
        contest = Contest(stack, front.port, system.endpoints)
        for holder in contest.contenders:
            contest.fail_over(holder, system)
            contest.await_holder(holder)
            system.kill_proxies()
            contest.hold(holder, HOLD_AFTER_FAULT / 2)
            system.kill_proxies()  # during the release and the next acquire
        contest.await_holder("redsync")
        print(f"{contest.grants} grants")
        assert contest.overlaps == []


def test_redis_failover_grants_the_lock_twice(tmp_path):
    with ExitStack() as stack:
        system = Redis(stack, tmp_path)
        contest = Contest(stack, system.front.port)
        contest.fail_over("redsync", system)
        assert [holder for holder, _ in contest.overlaps] == ["redsync"]
