"""Runs the fencing script of docs/guides/fencing.md in Redis (HF-6.2, HF-6.3, HF-6.4)."""

import itertools

import pytest
import redis

from conftest import BINARY, EXAMPLES, Process, node
from holdfast import Client


@pytest.fixture(scope="module")
def tokens(tmp_path_factory):
    """Two consecutive tokens each from a new cluster, its recovery, and a cluster without its data."""
    directory = tmp_path_factory.mktemp("holdfast")
    issued = []

    def acquire_twice(data):
        with node(data) as url, Client(url) as client:
            for _ in range(2):
                with client.lock("accounts/7") as handle:
                    issued.append(handle.token)

    acquire_twice(directory)
    with Process(BINARY, "cluster", "recover", "--dir", directory / "n1", "--grace", "0s") as recover:
        recover.output()
    acquire_twice(directory)
    acquire_twice(tmp_path_factory.mktemp("holdfast"))
    return issued


@pytest.fixture
def db(redis_url):
    with redis.Redis.from_url(redis_url, decode_responses=True) as connection:
        connection.delete("account:7")
        yield connection


@pytest.fixture
def fenced(db):
    script = db.register_script((EXAMPLES / "redis/fence.lua").read_text())
    return lambda *args: script(keys=["account:7"], args=args)


def test_each_holder_fences_off_the_previous_one(db, fenced, tokens):
    assert [len(str(token)) for token in tokens] == [16] * 6
    assert fenced(tokens[0]) is None
    assert fenced(tokens[0], tokens[0]) == str(tokens[0])
    for old, new in itertools.pairwise(tokens):
        assert fenced(new) == str(old)
        with pytest.raises(redis.ResponseError, match=f"STALE token {old} is below {new}$"):
            fenced(old, "late")
        assert fenced(old) == str(old)  # still current
        assert db.hmget("account:7", "seen", "written") == [str(new), str(old)]

        assert fenced(new, new) == str(new)
        with pytest.raises(redis.ResponseError, match="STALE"):
            fenced(old)


@pytest.mark.parametrize("token", ["", "1.7990496002500e+15", "nan"])
def test_rounded_token_is_refused(db, fenced, token):
    with pytest.raises(redis.ResponseError, match="decimal integer"):
        fenced(token, "value")
    assert not db.exists("account:7")
