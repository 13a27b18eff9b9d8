"""The quotas and decisions of a group's members (HF-11.43)."""

import random

import pytest

from holdfast._api.balance import Share, quota


@pytest.mark.parametrize("seed", range(10))
def test_members_converge_with_only_necessary_moves(seed: int) -> None:
    rng = random.Random(seed)
    partitions, shares, owners = rng.randint(1, 40), {}, {}
    for grant in range(1, 40):
        if len(shares) > 1 and (rng.random() < 0.4 or len(shares) == partitions):
            del shares[rng.choice(list(shares))]
            owners = {p: member for p, member in owners.items() if member in shares}
        elif len(shares) < partitions:
            shares[grant] = Share(rng)
        members, stopped = rng.sample(list(shares), len(shares)), 0
        for member, share in shares.items():
            share.quota = quota(partitions, members, member)
        quotas = [share.quota for share in shares.values()]
        assert (sum(quotas), max(quotas) - min(quotas) <= 1) == (partitions, True)
        for member in members * 2:
            shares[member].free = set(range(partitions)) - set(owners)
            stop, attempt = shares[member].plan()
            stopped += len(stop)
            for partition in stop:
                assert owners.pop(partition) == member
                shares[member].ended(partition)
            for partition in attempt:
                owners[partition] = member
                shares[member].started(partition)
        assert [list(owners.values()).count(member) for member in shares] == quotas
        assert stopped <= (shares[grant].quota if grant in shares else 0)


def test_unlisted_member_has_no_quota() -> None:
    assert [quota(8, [30, 10, 20], member) for member in (10, 20, 30, 40)] == [3, 3, 2, 0]


def test_newest_stops_and_is_not_tried_until_it_has_ended() -> None:
    share = Share(random.Random(0))
    for partition in (2, 0, 1):
        share.started(partition)
    share.quota = 2
    assert share.plan() == ([1], [])
    share.quota, share.free = 3, {1}
    assert (share.missing, share.plan()) == (1, ([], []))
    share.ended(1)
    assert (share.plan(), share.missing) == (([], [1]), 0)
