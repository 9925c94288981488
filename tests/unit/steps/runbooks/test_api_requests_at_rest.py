"""Tests that an archiver and a join guard make few API requests at rest, and still notice changes."""

import pytest

from tests.help.backups.quiet_pods import QuietPods

MINUTES = 5


@pytest.fixture
def pods():
    with QuietPods(60 * MINUTES) as quiet:
        yield quiet


def test_archiver_makes_few_requests(pods):
    assert pods.count_archiver() <= 48 * MINUTES


def test_guard_makes_few_requests_and_checks_the_events_every_30_seconds(pods):
    assert pods.count_guard() <= 18 * MINUTES
    assert pods.reconciled == list(range(0, 60 * MINUTES, 30))


@pytest.mark.parametrize("pod", ["shop-1", "shop-3"], ids=["replaced", "added"])
@pytest.mark.parametrize("time", [40, 44, 48, 52])
def test_archiver_finds_a_new_address_in_the_next_refresh(pods, pod, time):
    pods.changes[time] = lambda: pods.servers.update({pod: "127.0.0.9"})
    pods.archive()
    assert pods.followed["127.0.0.9"] <= time + 2


def test_archiver_ends_if_a_steady_cluster_opts_out(pods):
    pods.changes[40] = pods.cluster["metadata"]["labels"].clear
    assert pods.archive() == "shop has opted out"
    assert pods.now() <= 40 + 18


@pytest.mark.parametrize("change", [{"labels": {}}, {"uid": "second"}], ids=["opted-out", "recreated"])
def test_guard_ends_at_its_next_check(pods, change):
    pods.changes[40] = lambda: pods.cluster["metadata"].update(change)
    assert pods.guard() is not None
    assert pods.reconciled == [0, 30]
    assert pods.now() == 60
