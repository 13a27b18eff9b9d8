"""Tests a scheduled job without waiting. Run it with pytest, which finds the fixtures itself."""

from holdfast import Client
from holdfast.testing import Link, Server


def send_report(client: Client) -> bool:
    """The code under test: it runs on one host at a time, and at most once in five minutes."""
    handle = client.lock("report").try_acquire(min_hold=300)
    if handle is None:
        return False
    with handle:
        return True


def test_skipped_while_another_host_runs(holdfast_server: Server, holdfast_client: Client) -> None:
    with holdfast_server.hold("report"):
        assert not send_report(holdfast_client)
    assert send_report(holdfast_client)


def test_runs_again_after_five_minutes(holdfast_server: Server, holdfast_client: Client) -> None:
    assert send_report(holdfast_client)
    assert not send_report(holdfast_client)
    holdfast_server.advance(300)
    assert send_report(holdfast_client)


def test_outage_loses_the_lock(
    holdfast_server: Server, holdfast_link: Link, holdfast_client: Client
) -> None:
    handle = holdfast_client.lock("report").acquire()
    holdfast_link.cut()
    holdfast_server.advance(30)  # the session's TTL
    assert handle.lost.wait(10)
