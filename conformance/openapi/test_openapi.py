"""Validates the OpenAPI document against real servers. Run with `make openapi-test`.

Generated requests cannot guess a session ID, so they mostly cover errors. A scripted scenario
gets a successful response from every operation and checks which request fields are required.
"""

import atexit
import contextlib
import random
import re
import socket
import subprocess
import time
from pathlib import Path

import jsonschema_rs
import pytest
import requests
import schemathesis
from hypothesis import HealthCheck, Phase, given, settings
from schemathesis.specs.openapi.checks import content_type_conformance, response_schema_conformance

ROOT = Path(__file__).parents[2]
SCHEMA = schemathesis.openapi.from_path(ROOT / "docs/reference/openapi/holdfast.v1.yaml")
DOCUMENT = SCHEMA.raw_schema
PATHS = {path.rsplit("/", 1)[1]: path for path in DOCUMENT["paths"]}


class Api:
    """An HTTP client that validates every response."""

    def __init__(self, url, http, directory, token):
        self.url, self.http, self.directory, self.token = url, http, directory, token
        self.succeeded = set()

    def with_token(self, token):
        """Return a client of the same node that sends another bearer token."""
        return Api(self.url, self.http, self.directory, token)

    def send(self, case, timeout_ms):
        """Send a case. The server ends waits and long polls after `timeout_ms`."""
        case.headers["Connect-Timeout-Ms"] = str(timeout_ms)
        case.headers["Authorization"] = f"Bearer {self.token}"
        ca = str(self.directory / "ca.pem")
        response = case.call(base_url=self.url, session=self.http, timeout=30, verify=ca)
        case.validate_response(
            response, checks=[content_type_conformance, response_schema_conformance]
        )
        assert response.status_code != 500, response.text
        return response.json()

    def post(self, method, body):
        """Return the response to a request, which may be an error."""
        case = SCHEMA[PATHS[method]]["POST"].Case(body=body, media_type="application/json")
        return self.send(case, 20_000)

    def call(self, method, required=None, **optional):
        """Make a call that must succeed. Without any one of `required`, it must be invalid."""
        content = DOCUMENT["paths"][PATHS[method]]["post"]["requestBody"]["content"]
        validator = jsonschema_rs.Draft202012Validator(
            {**content["application/json"]["schema"], "components": DOCUMENT["components"]},
            validate_formats=True,
        )
        required = required or {}
        body = required | optional
        validator.validate(required)
        validator.validate(body)
        for field in required:
            partial = {key: value for key, value in body.items() if key != field}
            assert not validator.is_valid(partial), f"{method}: {field} is not marked required"
            assert self.post(method, partial).get("code") == "invalid_argument", (method, field)
        response = self.post(method, body)
        assert "code" not in response, response
        self.succeeded.add(method)
        return response


@contextlib.contextmanager
def cluster(nodes, directory):
    """Run a secured cluster and yield an administrator's client of its first node."""
    command = [ROOT / "bin/holdfast", "dev", "--secure", "--dir", directory, "--until-stdin-ends"]
    command += ["--client-port=0", f"--nodes={nodes}"]
    process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    try:
        rows = (re.match(r"n1\s.*?(https://\S+)", line) for line in process.stdout)
        row = next(filter(None, rows), None)
        assert row, "holdfast dev did not start"
        with requests.Session() as http:
            http.trust_env = False  # no proxy
            yield Api(row[1], http, directory, (directory / "admin.token").read_text().strip())
    finally:
        process.communicate(timeout=60)


@pytest.fixture(scope="module")
def single_node(tmp_path_factory):
    with cluster(1, tmp_path_factory.mktemp("node")) as api:
        yield api


def test_document_is_valid():
    SCHEMA.validate()
    assert {"bearerToken": []} in DOCUMENT["security"]
    for name, schema in DOCUMENT["components"]["schemas"].items():
        assert set(schema.get("required", [])) <= set(schema.get("properties", [])), name


@pytest.mark.parametrize("mode", schemathesis.GenerationMode, ids=lambda mode: mode.value)
@pytest.mark.parametrize("method", PATHS)
def test_generated_requests(single_node, method, mode):
    @settings(
        max_examples=20,
        derandomize=True,
        deadline=None,
        phases=[Phase.generate],
        suppress_health_check=list(HealthCheck),
    )
    @given(SCHEMA[PATHS[method]]["POST"].as_strategy(generation_mode=mode))
    def check(case):
        if isinstance(case.body, dict) and "peerAddress" in case.body:
            case.body["peerAddress"] = "127.0.0.1:1"  # the server dials this address
        assert single_node.send(case, timeout_ms=250).get("code") != "unauthenticated"

    check()


@pytest.mark.parametrize("method", sorted(set(PATHS) - {"GetSignInOptions"}))
def test_forged_token_is_rejected(single_node, method):
    assert single_node.with_token("forged").post(method, {})["code"] == "unauthenticated"


def test_every_operation_succeeds(tmp_path):
    with cluster(3, tmp_path) as api:
        use_grants(api)
        use_sessions(api)
        use_access_control(api)
        preview_promotion(api)
        move_namespace(api)
        change_members(api)
        for method in sorted(set(PATHS) - api.succeeded):  # the rest must need no arguments
            api.call(method)


def use_grants(api):
    def acquire(required, **optional):
        response = api.call("Acquire", required, ttl="600s", **optional)
        return {"grantId": response["grant"]["id"], "sessionId": response["sessionId"]}

    claims = {"claims": [{"name": "a/1"}, {"name": "a/2"}]}
    grant = acquire(claims, lease="600.5s", nonce="n")
    assert api.call("Acquire", {"name": "a"})["blockers"]
    assert api.call("Acquire", {"name": "a"}, wait="0.01s")["outcome"].endswith("LIMIT_REACHED")
    api.call("Renew", grant)
    api.call("Convert", grant | {"drop": True, "name": "a/2"})
    api.call("Convert", grant | {"mode": "MODE_SHARED"})
    nested = acquire({"name": "a/1"}, parents=[grant], lockDelay="60s")
    assert api.call("ListLocks")["locks"]
    api.call("RevokeGrant", nested)
    assert api.call("GetLock", {"name": "a/1"})["lock"]["tombstones"]
    api.call("ClearTombstone", {"grantId": nested["grantId"], "name": "a/1"})
    api.call("RequestRelease", grant, reason="maintenance", revokeAfter="600s")
    api.call("Freeze", {"reason": "maintenance"}, prefix="frozen")
    assert api.call("ListFreezes")["freezes"]
    assert api.call("Acquire", {"name": "frozen/1"})["blockers"]
    api.call("Thaw", prefix="frozen")
    api.call("GetLock", {"name": "free"})
    assert api.call("GetHistory", {"name": "a/1"})["intervals"]
    api.call("Release", grant)
    assert acquire(claims, lease="600.5s", nonce="n") == grant  # the replay of an ended grant
    assert api.post("Release", grant)["code"] == "failed_precondition"


def use_sessions(api):
    a, b = ({"sessionId": api.call("OpenSession", ttl="600s")["sessionId"]} for _ in range(2))
    api.call("Acquire", {"name": "right"}, **b)
    operations = [
        {"acquire": {"name": "left"}},
        {"acquire": {"name": "right", "wait": "600s", "requestId": "1"}},
        {"release": {"grantId": "999"}},
    ]
    results = api.call("Execute", a | {"operations": operations})["results"]
    assert [list(result) for result in results] == [["acquire"], ["acquire"], ["error"]]
    assert api.call("GetLock", {"name": "right"})["lock"]["waiters"]
    assert api.call("ExplainWait", {"name": "right"})["steps"]
    assert api.call("ExplainWait", a | {"requestId": "1"})["steps"]
    assert api.call("ListNamespaces")["namespaces"]
    assert api.call("ListChildren", pageSize=1)["nextPageToken"]
    assert api.call("SearchLocks", {"query": "RIGH"})["locks"]
    assert api.call("ListWaits")["waits"]
    assert api.call("GetSession", a)["waits"]
    assert api.call("PreviewRevoke", b)["next"]
    assert api.call("ListQuotaUsage")["usage"]
    assert api.call("GetSignInOptions")["authenticationEnabled"]
    assert api.call("Acquire", {"name": "left"}, wait="10s", **b)["cycle"]
    assert api.call("ListDeadlocks")["deadlocks"]
    assert api.call("ListInversions")["inversions"]
    assert api.call("GetStats", window="60s", includeSeries=True)["worstBlockers"]
    assert api.call("ListSessions", pageSize=1)["nextPageToken"]
    api.call("Cancel", a | {"requestId": "1"})
    api.call("RenewSession", a)
    api.call("CloseSession", a)
    api.call("RevokeSession", b)


def use_access_control(api):
    rules = [{"actions": ["lock"], "namespace": "default", "prefix": p} for p in ("left", "b/1")]
    policy = {"roles": [{"name": "billing", "subjects": ["token:billing"], "rules": rules}]}
    assert api.call("CheckPolicy", {"policy": policy}) == {}
    api.call("SetPolicy", {"policy": policy}, expectedRevision="0")
    assert api.call("GetPolicy")["policy"] == policy
    created = api.call("CreateToken", {"name": "billing"}, ttl="600s")
    assert api.call("ListTokens")["tokens"] == [created["token"]]
    assert api.call("CheckAccess", {"action": "lock"}, name="left", principal="token:billing")
    api.call("Acquire", {"name": "b"})

    billing = api.with_token(created["secret"])  # redacted responses must match the schema too
    assert billing.call("WhoAmI")["roles"]
    assert billing.call("GetStatus")["redacted"]
    assert billing.call("Acquire", {"name": "b/1"})["blockers"][0]["name"] == "$redacted"
    assert "$redacted" in str(billing.call("ListDeadlocks"))
    assert billing.post("GetLock", {"name": "b"})["code"] == "permission_denied"
    api.call("RevokeToken", {"id": created["token"]["id"]})


def free_port():
    """Reserve a port until the tests end, by the convention of the server's `ports` package.

    A port that was found by binding port 0 can be handed out again before a server has bound it.
    """
    for port in random.sample(range(10_000, 32_000), 200):
        reservation = socket.socket(type=socket.SOCK_DGRAM)
        try:
            reservation.bind(("127.0.0.1", port))
            socket.create_server(("127.0.0.1", port)).close()
        except OSError:
            reservation.close()
            continue
        atexit.register(reservation.close)
        return port
    raise RuntimeError("no free port found")


def free_address():
    return f"127.0.0.1:{free_port()}"


def preview_promotion(api):
    """Add a standby, ask it for a dry run, and remove it."""
    members = api.call("GetStatus")["members"]
    command = [ROOT / "bin/holdfast", "server", "--standby", "--dir", api.directory / "standby"]
    command += ["--join", members[0]["peerAddress"], "--tls-dir", api.directory / "tls/n1"]
    command += ["--admin-token-file", api.directory / "admin.token"]
    command += [f"--{port}-listen={free_address()}" for port in ("client", "peer", "admin")]
    with subprocess.Popen(command) as process:
        try:
            deadline = time.monotonic() + 60
            while not (ready := [m for m in members if "lag" in m.get("standby", {})]):
                assert time.monotonic() < deadline, "the standby did not catch up"
                time.sleep(0.1)
                members = api.call("GetStatus")["members"]
            standby = Api(ready[0]["clientUrl"], api.http, api.directory, api.token)
            standby.call("PromoteStandby", dryRun=True, force=True)
            api.succeeded |= standby.succeeded
            api.call("RemoveMember", {"nodeId": ready[0]["nodeId"]})
        finally:
            process.kill()


@contextlib.contextmanager
def shard(api, name, address, role):
    """Run a sharded single-node cluster with the credentials of `api`."""
    token = api.directory / "admin.token"
    command = [ROOT / "bin/holdfast", "server", "--bootstrap", "--dir", api.directory / name]
    command += ["--grace-period=0s"]
    command += ["--tls-dir", api.directory / "tls/n1", "--admin-token-file", token]
    command += ["--sharding-name", name, role, "--sharding-token-file", token]
    command += ["--sharding-ca-file", api.directory / "ca.pem", "--client-listen", address]
    command += [f"--{port}-listen={free_address()}" for port in ("peer", "admin")]
    with subprocess.Popen(command) as process:
        try:
            yield Api(f"https://{address}", api.http, api.directory, api.token)
        finally:
            process.kill()


def ready_clusters(directory):
    try:
        clusters = directory.post("GetDirectory", {}).get("clusters", [])
    except requests.ConnectionError:
        return 0
    return sum(c.get("ready", False) for c in clusters)


def move_namespace(api):
    """Start a move between two new clusters, abort it, and forget its target."""
    east, west = free_address(), free_address()
    clusters = f"--sharding-clusters=east=https://{east},west=https://{west}"
    with shard(api, "east", east, clusters) as directory:
        with shard(api, "west", west, f"--sharding-directory=https://{east}") as member:
            deadline = time.monotonic() + 60
            while ready_clusters(directory) != len((east, west)):
                assert time.monotonic() < deadline, "the clusters did not become ready"
                time.sleep(0.1)
            assert member.post("Acquire", {"name": "a"})["code"] == "failed_precondition"
            directory.call("Acquire", {"name": "a"}, ttl="600s")
            directory.call("MoveNamespace", {"namespace": "default", "cluster": "west"})
            assert directory.call("GetDirectory")["namespaces"][0]["move"]
            assert member.call("GetDirectory")["lastContact"]
            directory.call("AbortMove", {"namespace": "default"})
        directory.call("ForgetCluster", {"cluster": "west"}, grace="1s")
        directory.call("ForceReconcile", {"cluster": "east"})
        api.succeeded |= directory.succeeded


def change_members(api):
    assert {"check": "quorum", "severity": "FINDING_SEVERITY_OK"} in api.call("Diagnose")["findings"]
    status = api.call("GetStatus")
    in_use = (status["nodeId"], status["leaderId"])
    regular = [m for m in status["members"] if m["kind"] == "MEMBER_KIND_REGULAR"]
    member = next(m for m in regular if m["nodeId"] not in in_use)
    node = {"nodeId": member["nodeId"]}
    api.call("AddMember", node | {"peerAddress": member["peerAddress"]})
    api.call("PromoteMember", node)
    api.call("RemoveMember", node)
    api.call("EndGracePeriod")
    api.call("ReadmitMember", node)
    api.call("TransferLeadership")
