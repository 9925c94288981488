"""Tests of the polling helper, with a fake clock that advances only during sleeps."""

import pytest

from steps.core.polling import Clock, now, poll, poll_until, poll_with_backoff, use_clock


class ManualClock(Clock):
    time = 1000.0

    def now(self):
        return self.time

    def sleep(self, seconds):
        self.time += seconds

    async def sleep_async(self, seconds):
        self.time += seconds


@pytest.fixture
def clock():
    with use_clock(manual := ManualClock()):
        yield manual


def test_attempts_repeat_at_the_interval_until_the_timeout(clock):
    assert list(poll(10, interval=4)) == [0, 4, 8, 12]


def test_backoff_doubles_the_interval_up_to_its_maximum(clock):
    assert list(poll_with_backoff(15, interval=0.5, max_interval=5)) == [0, 0.5, 1.5, 3.5, 7.5, 12.5, 17.5]


@pytest.mark.parametrize("seconds", [0, -5])
def test_an_expired_timeout_allows_one_attempt_and_does_not_sleep(clock, seconds):
    assert list(poll(seconds, interval=4)) == [0]
    assert clock.time == 1000


def test_time_spent_in_an_attempt_counts_toward_the_timeout(clock):
    attempts = []
    for elapsed in poll(10, interval=1):
        attempts.append(elapsed)
        clock.time += 6
    assert attempts == [0, 7]


def test_a_second_wait_gets_only_the_rest_of_a_shared_deadline(clock):
    deadline = now() + 10
    clock.time += 7
    assert list(poll_until(deadline, interval=1)) == [0, 1, 2, 3]


def test_expired_is_true_only_in_the_last_attempt(clock):
    attempts = poll(2, interval=1)
    assert [attempts.expired for _ in attempts] == [False, False, True]


def test_async_iteration_follows_the_same_schedule(clock):
    async def collect():
        return [elapsed async for elapsed in poll(10, interval=4)]

    with pytest.raises(StopIteration) as result:
        collect().send(None)
    assert result.value.value == [0, 4, 8, 12]


def test_the_previous_clock_is_restored_after_an_error(clock):
    other = ManualClock()
    other.time = 5
    with pytest.raises(KeyError), use_clock(other):
        assert now() == 5
        raise KeyError
    assert now() == 1000
