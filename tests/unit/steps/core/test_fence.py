"""Tests of when a step verifies its pod, and of what counts as activity."""

import sys

import pytest

from steps.core import rate_limit
from steps.core.activity import take_activity, working
from steps.core.fence import LEASE_SECONDS, TRUST_SECONDS, Fence, Presence, before_request, fenced, unfenced
from steps.core.threads import start_daemon

pytestmark = pytest.mark.usefixtures("fast_clock")


class Ended(Exception):
    pass


def fence_with(answers, release=None):
    def end():
        raise Ended

    return Fence(lambda: answers.pop(0), end, release)


def test_confirmed_pod_is_not_read_again_for_new_connections(fast_clock):
    answers = [Presence.EXISTS, Presence.GONE]
    with fenced(fence_with(answers)):
        fast_clock.sleep(TRUST_SECONDS + 1)
        before_request()
        before_request()
    assert answers == [Presence.GONE]


def test_outage_of_the_api_server_does_not_delay_a_connection_in_use(fast_clock):
    answers = [Presence.UNKNOWN, Presence.GONE]
    with fenced(fence_with(answers)):
        fast_clock.sleep(TRUST_SECONDS + 1)
        last = before_request()
        for _ in range(1000):
            fast_clock.sleep(1)
            last = before_request(last)
        with pytest.raises(Ended):
            before_request()


def test_rejected_token_ends_the_step_only_if_it_stays_rejected():
    answers = [*[Presence.REJECTED] * 20, Presence.EXISTS]
    fence_with(answers).verify()
    assert not answers
    with pytest.raises(Ended):
        fence_with([Presence.REJECTED] * 100).verify()


@pytest.mark.parametrize("answer", [Presence.UNKNOWN, Presence.REJECTED])
def test_connection_in_use_sends_nothing_after_the_lease(fast_clock, answer):
    released = []

    def release():
        with unfenced():
            released.append(before_request())

    with fenced(fence_with([answer], release)):
        last = first = before_request()
        with pytest.raises(Ended):
            for _ in range(1000):
                fast_clock.sleep(1)
                last = before_request(last)
    assert last - first <= LEASE_SECONDS and len(released) == 1


def test_confirmation_renews_the_lease_even_after_a_pause_of_the_process(fast_clock):
    fence = fence_with([Presence.EXISTS, Presence.UNKNOWN], release=pytest.fail)
    with fenced(fence):
        last = before_request()
        fast_clock.sleep(10 * LEASE_SECONDS)
        before_request(last)
        fast_clock.sleep(LEASE_SECONDS / 2)
        fence.verify()


def test_confirmation_that_arrives_after_its_lease_does_not_count(fast_clock):
    def look():
        fast_clock.sleep(2 * LEASE_SECONDS)
        return Presence.EXISTS

    fence = Fence(look, end=sys.exit, release=lambda: None)
    with fenced(fence), pytest.raises(SystemExit):
        before_request()
        fence.verify()


def test_step_that_waits_for_its_network_has_no_lease_yet(fast_clock):
    fence = fence_with([Presence.UNKNOWN] * 2, release=lambda: None)
    fast_clock.sleep(2 * LEASE_SECONDS)
    fence.verify()
    with fenced(fence), pytest.raises(Ended):
        before_request()


def test_long_request_is_activity_until_it_ends():
    with working():
        assert take_activity() and take_activity()
    assert take_activity()
    assert not take_activity()


def test_pause_of_a_rate_limit_is_activity(monkeypatch):
    take_activity()
    seen = []
    monkeypatch.setattr(rate_limit.time, "sleep", lambda _: seen.append(take_activity()))
    rate_limit.RateLimiter(1).acquire(10**6)
    assert seen == [True]


def test_request_of_a_monitoring_thread_is_not_activity():
    take_activity()
    assert not start_daemon(working()(take_activity)).result()
