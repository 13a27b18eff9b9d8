"""Runs two replicas of the Django example, each on gunicorn with two forked workers."""

import io
import socket
import sqlite3
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from http.client import HTTPConnection

import pytest
from django.conf import settings
from django.db.models import QuerySet
from django.http import FileResponse, HttpResponse, StreamingHttpResponse

from conftest import EXAMPLES, TIMEOUT, Process, eventually, freeze
from holdfast import Client
from holdfast.testing import Server


@pytest.fixture(scope="module")
def url():
    """A separate server, because the FastAPI example uses the same lock names."""
    with Server() as server:
        yield server.url


@pytest.fixture(scope="module")
def database(tmp_path_factory):
    path = tmp_path_factory.mktemp("django") / "db.sqlite3"
    with closing(sqlite3.connect(path)) as db, db:
        db.execute("CREATE TABLE orders (id INTEGER PRIMARY KEY, shipments INTEGER DEFAULT 0)")
        db.execute("INSERT INTO orders (id) VALUES (1), (2), (3), (4)")
    return path


@pytest.fixture(scope="module")
def replicas(url, database):
    """The addresses of the replicas."""
    env = {"HOLDFAST_ENDPOINTS": url, "DATABASE": str(database)}
    gunicorn = [sys.executable, "-m", "gunicorn", "django_site", "--preload", "--workers=2"]
    gunicorn += ["--no-control-socket", f"--pythonpath={EXAMPLES}/django,{EXAMPLES}/tests"]
    with ExitStack() as stack:
        listeners = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(2)]
        for fd in map(socket.socket.fileno, listeners):
            stack.enter_context(Process(*gunicorn, f"--bind=fd://{fd}", env=env, pass_fds=[fd]))
        yield [listener.getsockname() for listener in listeners]


def ship(address, order_id):
    with closing(HTTPConnection(*address, timeout=TIMEOUT)) as connection:
        connection.request("POST", f"/orders/{order_id}/ship")
        return connection.getresponse().status


def shipments(database, order_id):
    with closing(sqlite3.connect(database)) as db:
        return db.execute("SELECT shipments FROM orders WHERE id = ?", [order_id]).fetchone()[0]


def test_concurrent_requests_lose_no_update(replicas, database):
    assert [ship(address, 1) for address in replicas] == [200, 200]
    with ThreadPoolExecutor(8) as pool:
        statuses = list(pool.map(ship, replicas * 20, [1] * 40))
    assert set(statuses) - {409} == {200}  # On a slow machine, a wait can time out.
    assert shipments(database, 1) == 2 + statuses.count(200)


def test_busy_order_is_not_shipped(replicas, database, client):
    with client.lock("orders/2"):
        assert ship(replicas[0], 2) == 409
    assert shipments(database, 2) == 0


def test_session_that_ends_while_waiting_is_not_a_server_error(replicas, client):
    with ThreadPoolExecutor(1) as pool, client.lock("orders/2"):
        status = pool.submit(ship, replicas[0], 2)
        eventually(lambda: client.get_lock("orders/2").waiters)
        client.admin.revoke_session(client.get_lock("orders/2").waiters[0].session_id)
        assert status.result() == 503


def test_lost_lock_rolls_back(replicas, database):
    assert ship(replicas[0], 3) == 503
    assert shipments(database, 3) == 0


def test_suspended_request_is_not_reported_as_busy(replicas, url):
    freeze(url, "orders/4")
    assert ship(replicas[0], 4) == 503


def test_locked_refuses_lazy_results(url):
    """HF-11.36"""
    settings.configure()
    with Client(url) as client:
        view = client.locked("lazy")(lambda result: result)
        for lazy in (StreamingHttpResponse(str(n) for n in range(3)), QuerySet()):
            with pytest.raises(TypeError, match="would run after the release"):
                view(lazy)
        for finished in (HttpResponse("text"), FileResponse(io.BytesIO(b"text"))):
            assert view(finished) is finished
