"""The timeout of each attempt of a request, with a server whose response times are simulated."""

import math
from collections import deque

import pytest

from steps.backups.dumping import watchdog
from steps.clients.s3 import retry, time_limits
from steps.clients.s3.time_limits import EARLY_RETRIES, attempt_timeout, short_time_limits

HANGS = math.inf


@pytest.fixture
def timeouts(fast_clock, monkeypatch):
    """A function that sends a request whose attempts take the given seconds, and returns their timeouts."""
    monkeypatch.setattr(retry, "backoff", lambda *_: None)
    monkeypatch.setattr(time_limits, "_recent_seconds", deque(maxlen=time_limits._recent_seconds.maxlen))

    def send(*durations, **options):
        seen = []

        def attempt():
            seconds = durations[min(len(seen), len(durations) - 1)]
            seen.append(attempt_timeout.get())
            fast_clock.sleep(min(seconds, seen[-1]))
            if seconds > seen[-1]:
                raise TimeoutError

        retry.with_retries("write", "tests", attempt, **options)
        return seen

    return send


def test_timeout_doubles_with_each_attempt_and_a_hang_does_not_raise_it(timeouts):
    with short_time_limits(EARLY_RETRIES):
        assert timeouts(HANGS, HANGS, 0) == [5, 10, 20]
        assert timeouts(0) == [5]


def test_retry_comes_before_the_watchdog_ends_a_snapshot():
    wait_for_continue = 1
    retried_after = wait_for_continue + EARLY_RETRIES.first_attempt + 1.25 * retry.BACKOFF_SECONDS[0]
    assert retried_after < watchdog.BLOCKED_SECONDS


def test_slow_server_gets_each_later_request_only_once_until_it_is_fast_again(timeouts):
    with short_time_limits(EARLY_RETRIES):
        assert [len(timeouts(seconds)) for seconds in (12, 12, 0, 18, 12)] == [3, 1, 1, 1, 1]
        assert [timeouts(0) for _ in range(101)][-1] == [5]


def test_request_that_may_be_slow_is_not_limited_and_does_not_delay_other_retries(timeouts):
    with short_time_limits(EARLY_RETRIES):
        assert timeouts(40, may_be_slow=True) == [math.inf]
        assert timeouts(0) == [5]


def test_requests_after_the_block_are_not_limited(timeouts):
    with short_time_limits(EARLY_RETRIES):
        assert timeouts(0) == [5]
    assert timeouts(40) == [math.inf]
