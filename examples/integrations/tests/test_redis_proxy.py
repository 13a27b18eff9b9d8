"""Runs Redis lock libraries, and their own test suites, against `holdfast redis-proxy`."""

import json
import os
import re
import subprocess
import sys
import urllib.request
from contextlib import contextmanager
from pathlib import Path
from xml.etree import ElementTree

import pytest
import redis

from conftest import BINARY, ROOT, TIMEOUT, Process, eventually, free_port

CLIENTS = Path(__file__).parent / "redis_clients"
CACHE = ROOT / ".cache/redis-clients"
KNOWN_FAILURES = set(re.findall(r"^\w+$", (CLIENTS / "known-failures.txt").read_text(), re.M))
SUITE_BINARY = str(ROOT / "bin/holdfast-testcommands")
SUITE_FLAGS = ("--default-ttl=1h", "--allow-test-commands")


@contextmanager
def proxy(endpoints, *flags, port=0, env=None, binary=BINARY):
    """Run a proxy, and yield its process and its port."""
    command = [
        binary,
        "redis-proxy",
        f"--endpoints={endpoints}",
        f"--listen=127.0.0.1:{port}",
        *flags,
    ]
    with Process(*command, stderr=subprocess.STDOUT, env=env) as process:
        rows = (
            re.search(r'"proxy started".* url=\S+:(\d+)', line) for line in iter(process.readline, None)
        )
        yield process, int(next(filter(None, rows))[1])


@contextmanager
def dev(directory, *flags):
    """Run `holdfast dev`, and yield the JSON that describes it."""
    with Process(
        BINARY, "dev", "--dir", directory, "--client-port=0", "--until-stdin-ends", "-ojson", *flags
    ) as process:
        yield json.loads(process.readline())
        process.output()


def server(directory, *flags):
    """Return an endpoint, and a function that starts its node."""
    listen = {kind: f"127.0.0.1:{free_port()}" for kind in ("client", "peer", "admin")}
    options = [f"--{kind}-listen={address}" for kind, address in listen.items()]
    options.append("--grace-period=0s")

    @contextmanager
    def start():
        with Process(BINARY, "server", f"--dir={directory}", *options, *flags) as process:
            subprocess.run([BINARY, "ls", f"--endpoints={listen['client']}"], check=True)
            yield process

    return listen["client"], start


def issue_certificate(directory):
    """Issue a certificate as the guide does, from the CA in `directory`, and return the proxy's flags."""
    command = [
        BINARY,
        "cert",
        "node",
        "proxy",
        "--ca-dir=ca",
        "--spiffe-id=spiffe://example.org/redis-proxy",
    ]
    subprocess.run(command, cwd=directory, check=True)
    return [
        f"--tls-cert-file={directory}/proxy/tls.crt",
        f"--tls-key-file={directory}/proxy/tls.key",
    ]


def check_results(results, total):
    failed = {name for name, passed in results if not passed}
    print(
        f"{sum(passed for _, passed in results)} of {len(results)} passed; failed: {sorted(failed)}"
    )
    assert failed <= KNOWN_FAILURES
    assert len(results) == total


@pytest.mark.parametrize("protocol", [2, 3])
def test_suite_of_redis_py(url, tmp_path, protocol):
    with proxy(url, *SUITE_FLAGS, binary=SUITE_BINARY) as (_, port):
        address, report = f"redis://127.0.0.1:{port}", tmp_path / "report.xml"
        command = [
            sys.executable,
            "-m",
            "pytest",
            "-q",
            "tests/test_lock.py",
            "tests/test_asyncio/test_lock.py",
        ]
        options = [f"--redis-url={address}", f"--redis-mod-url={address}", f"--protocol={protocol}"]
        subprocess.run(
            [*command, *options, f"--junit-xml={report}"], cwd=CACHE / "redis-py", timeout=TIMEOUT
        )
    cases = ElementTree.parse(report).iter("testcase")
    check_results(
        [(case.get("name").partition("[")[0], len(case) == 0) for case in cases], total=128
    )


def test_suite_of_redislock(url):
    with proxy(url, *SUITE_FLAGS, binary=SUITE_BINARY) as (_, port):
        run = subprocess.run(
            [CACHE / "redislock.test", "-test.v", "-test.run=^Test"],
            env={**os.environ, "REDIS_ADDRESS": f"127.0.0.1:{port}"},
            stdout=subprocess.PIPE,
            text=True,
            timeout=TIMEOUT,
        )
    print(run.stdout)
    check_results(
        [
            (name, verdict == "PASS")
            for verdict, name in re.findall(r"^--- (\w+): (\w+)", run.stdout, re.M)
        ],
        total=22,
    )


def test_dev_serves_redis_py(tmp_path):
    with dev(tmp_path, "--redis") as cluster, redis.Redis.from_url(cluster["redisUrl"]) as r:
        with r.lock("orders/42", timeout=30) as lock:
            token = r.execute_command("HOLDFAST.TOKEN", lock.name, lock.local.token)
        with pytest.raises(redis.ResponseError, match="needs a TTL"):
            r.lock("orders/42").acquire()
        history = [
            BINARY,
            "history",
            "orders/42",
            "-ojson",
            "--endpoints",
            cluster["nodes"][0]["clientUrl"],
        ]
        records = eventually(
            lambda: subprocess.run(history, check=True, stdout=subprocess.PIPE, text=True).stdout
        )
        assert str(token) in records
        assert "Redis client 127.0.0.1:" in records


def test_no_credential_returns_to_an_earlier_epoch(tmp_path):
    old, start_old = server(tmp_path / "old", "--bootstrap")
    new, start_new = server(tmp_path / "new")
    with proxy(f"{old},{new}") as (_, port):
        early, holder, late = (redis.Redis("127.0.0.1", port, password=p) for p in "abc")
        with start_old():
            assert early.get("k") is None
            subprocess.run([BINARY, "backup", "save", tmp_path / "b", "--endpoints", old], check=True)
        restore = ["backup", "restore", tmp_path / "b", "--dir", tmp_path / "new", "--grace=1ms"]
        subprocess.run([BINARY, *restore], check=True)
        with start_new():
            subprocess.run([BINARY, "lock", "grace", "--endpoints", new, "--", "true"], check=True)
            assert holder.set("k", "held", nx=True, ex=100)
            with start_old(), early, holder, late:
                for r in (early, late):
                    assert r.set("k", "again", nx=True, ex=100) is None
                    assert r.get("k") == b"held"


def test_proxy_reports_an_outage_before_the_client_retries(tmp_path):
    endpoint, start = server(tmp_path, "--bootstrap")
    with start() as node, proxy(endpoint) as (_, port), redis.Redis("127.0.0.1", port) as r:
        assert r.get("k") is None
        node.pause()
        with pytest.raises(redis.ResponseError, match="OUTCOME_UNKNOWN"):
            r.lock("k", timeout=60).acquire(blocking=False)


def test_public_address_needs_tls_and_authentication(url, tmp_path):
    subprocess.run([BINARY, "cert", "ca", f"--ca-dir={tmp_path}/ca"], check=True)
    tls = issue_certificate(tmp_path)
    for flags, message in [
        ([], "without TLS"),
        (tls, "does not authenticate"),
        (["--auth-token-file=x"], "no credential of its own"),
    ]:
        command = [BINARY, "redis-proxy", f"--endpoints={url}", "--listen=0.0.0.0:0", *flags]
        run = subprocess.run(command, stderr=subprocess.PIPE, text=True, timeout=TIMEOUT)
        assert (run.returncode, message in run.stderr) == (64, True), run.stderr


def test_credentials_roles_and_quotas(tmp_path):
    with dev(tmp_path, "--secure") as cluster:
        endpoint, metrics = cluster["nodes"][0]["clientUrl"], free_port()
        admin = {
            "HOLDFAST_CACERT": cluster["caFile"],
            "HOLDFAST_AUTH_TOKEN_FILE": cluster["adminTokenFile"],
        }

        def cli(line):
            command = [BINARY, *line.split(), f"--endpoints={endpoint}"]
            return subprocess.run(
                command, env={**os.environ, **admin}, check=True, stdout=subprocess.PIPE, text=True
            ).stdout.strip()

        tokens = {name: cli(f"auth token create {name}") for name in ("a", "b")}
        cli("role set jobs --subject token:a --subject token:b --rule lock:default:jobs")
        cli("quota set principal token:a --max-grants 1")
        tls = issue_certificate(tmp_path)
        # The admin token is in the proxy's environment, and must not be lent to anyone.
        with proxy(endpoint, *tls, f"--admin-listen=127.0.0.1:{metrics}", env=admin) as (_, port):

            def connect(password):
                return redis.Redis(
                    "127.0.0.1",
                    port,
                    password=password,
                    ssl=True,
                    ssl_ca_certs=cluster["caFile"],
                    retry=None,
                )

            for password in (None, "hunter2"):
                with connect(password) as r, pytest.raises(redis.AuthenticationError):
                    r.set("jobs/x", "v", nx=True, ex=60)
            with connect(tokens["a"]) as a, connect(tokens["b"]) as b:
                assert a.set("jobs/x", "v", nx=True, ex=60)
                with pytest.raises(redis.ResponseError, match="QUOTA_EXCEEDED"):
                    a.set("jobs/y", "v", nx=True, ex=60)
                for denied in (
                    lambda: b.set("other", "v", nx=True, ex=60),
                    lambda: b.get("other"),
                    lambda: b.delete("jobs/x"),
                ):
                    with pytest.raises(redis.exceptions.NoPermissionError):
                        denied()
                digest = a.script_load("return 1")
                assert b.script_exists(digest) == [False]
                assert b.script_flush()
                assert a.evalsha(digest, 0) == 1
                cli(f"auth token revoke {tokens['a'].split('_')[1]}")
                with pytest.raises(redis.AuthenticationError):
                    a.delete("jobs/x")
            with urllib.request.urlopen(f"http://127.0.0.1:{metrics}/metrics") as response:
                assert 'commands_total{command="get",result="denied"} 1' in response.read().decode()
