"""Token options (HF-11.14). The conformance suite covers rotation against secured nodes."""

import asyncio
import json
import time
from pathlib import Path

import pytest

import holdfast
from conftest import connect, connect_async
from holdfast._gen.holdfast.v1.errors_pb import ErrorReason
from holdfast._transport import credentials, token_sources
from nodes import FakeNode, ok, reject_with
from simulation import Simulation

VECTORS = json.loads(
    (Path(__file__).parents[2] / "conformance/vectors/credentials.json").read_text("utf-8")
)


def test_tokens_are_validated_and_hidden() -> None:
    for token in VECTORS["valid_tokens"]:
        with holdfast.Client("localhost:1", auth_token=token) as client:
            assert "s3cret" not in repr((vars(client._core), client._core.credentials.cached()))
    for token in VECTORS["malformed_tokens"]:
        with pytest.raises(holdfast.InvalidArgumentError, match="auth_token") as e:
            holdfast.Client("localhost:1", auth_token=token)
        assert "s3cret" not in str(e.value)


def test_secret_passed_as_path_is_hidden() -> None:
    for secret in VECTORS["secrets_as_paths"]:
        for option in ({"auth_token_file": secret}, {"tls": holdfast.TLSFiles(cert=secret)}):
            with pytest.raises(holdfast.InvalidArgumentError, match="expected the path") as e:
                holdfast.Client("https://localhost:1", **option)
            assert "s3cret" not in str(e.value)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le", "utf-16-be"])
def test_token_file_may_have_a_byte_order_mark(tmp_path: Path, encoding: str) -> None:
    (tmp_path / "token").write_text("\ufeffs3cret\r\n", encoding)
    source = credentials.load_token(None, tmp_path / "token")
    assert isinstance(source, token_sources.WatchedFiles)
    assert source.get() == "s3cret"


def test_pem_file_in_utf16_is_refused_by_name(tmp_path: Path) -> None:
    (tmp_path / "ca.pem").write_text("-----BEGIN CERTIFICATE-----\r\n", "utf-16")
    with pytest.raises(holdfast.InvalidArgumentError, match=r"ca\.pem is encoded in UTF-16"):
        holdfast.Client("https://localhost:1", tls=holdfast.TLSFiles(ca=tmp_path / "ca.pem"))


def test_tls_option_of_wrong_type_is_rejected() -> None:
    for tls in ("ca.pem", True, False):
        with pytest.raises(holdfast.InvalidArgumentError, match="tls: must be"):
            holdfast.Client("https://localhost:1", tls=tls)


def test_plaintext_needs_opt_in() -> None:
    with holdfast.Client(VECTORS["confidential_endpoints"], auth_token="s3cret") as client:
        for endpoint in VECTORS["exposed_endpoints"]:
            with pytest.raises(holdfast.InvalidArgumentError, match="plaintext"):
                holdfast.Client(endpoint, auth_token="s3cret")
            with pytest.raises(holdfast.InvalidArgumentError, match="plaintext"):
                client.admin.status(endpoint)
            holdfast.Client(endpoint, auth_token="s3cret", insecure_auth=True).close()


async def test_environment_token_ignores_plaintext_leader(
    node: FakeNode, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    url = node.url
    redirect = reject_with(ErrorReason.NOT_LEADER, url.replace("127.0.0.1", "0.0.0.0"))
    node.handler = lambda body: (redirect if node.calls == 1 else ok())(body)
    monkeypatch.setenv("HOLDFAST_AUTH_TOKEN", "s3cret")
    monkeypatch.setenv("HOLDFAST_CACERT", str(tmp_path / "missing"))
    async with connect_async(url) as client:
        await client.get_lock("a")
    assert b"authorization: Bearer s3cret\r\n" in node.last_header
    assert b"host: 127.0.0.1" in node.last_header
    with pytest.raises(holdfast.InvalidArgumentError, match="missing"):
        holdfast.Client("https://localhost:1")
    monkeypatch.setenv("HOLDFAST_AUTH_TOKEN_FILE", "token")
    with pytest.raises(holdfast.InvalidArgumentError, match="cannot be combined"):
        connect(url)


async def test_async_callback_runs_once_on_the_callers_loop(node: FakeNode) -> None:
    loops = []

    async def fetch() -> str:
        loops.append(asyncio.get_running_loop())
        return "s3cret"

    async with holdfast.AsyncClient(node.url, auth_token=fetch) as client:
        await asyncio.gather(*(client.get_lock("a") for _ in range(5)))
    assert loops == [asyncio.get_running_loop()]


async def test_callback_is_refreshed_ahead_of_expiry(simulation: Simulation) -> None:
    now, tokens = time.time(), iter(["first", "second"])
    source = token_sources.CallbackToken(lambda: (next(tokens), now + 100))
    await source.ensure(20, "")
    simulation.advance(75)
    await source.ensure(0, "")
    assert source.token == "first"
    assert source._pending is not None
    await source._pending
    assert source.token == "second"
