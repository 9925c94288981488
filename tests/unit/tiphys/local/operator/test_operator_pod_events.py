"""The local operator acts only on the events of pods, and at the times at which Oracle's operator does."""

from dataclasses import replace

from tests.help.local.operator import inside, member, outside, peers
from tiphys.local.innodbcluster import names
from tiphys.local.operator.pod_events import NewPodChecks, PodEvents

NEW = {"metadata": {"annotations": {names.ANNOTATION_CREATION: '{"retries": 1, "delayed": "2027-01-01T00:00:30Z"}'}}}
NOT_DELAYED = {"metadata": {"annotations": {names.ANNOTATION_CREATION: '{"retries": 1}'}}}
WOKEN = {"metadata": {}}
JOINED = {"metadata": {"annotations": {names.ANNOTATION_MEMBERSHIP: '{"joinTime": "2027-01-01T00:00:00Z"}'}}}
ONLINE = member(0, inside(0, peers(0, m0="ONLINE")))
STOPPED = member(0, outside(0))
RESTARTED = replace(STOPPED, restarts=1)


def handled(*states, pod=JOINED, is_first_process=False):
    events = PodEvents(is_first_process=is_first_process)
    return [bool(events.unhandled([pod], [state])) for state in states]


def test_restart_is_handled_until_the_server_is_online():
    assert handled(ONLINE, RESTARTED, RESTARTED, replace(ONLINE, restarts=1), RESTARTED) == [0, 1, 1, 0, 0]


def test_server_that_leaves_the_group_without_a_restart_is_not_handled():
    assert handled(ONLINE, STOPPED) == [0, 0]


def test_restart_before_the_start_of_the_operator_is_forgotten():
    assert handled(RESTARTED, RESTARTED, replace(STOPPED, restarts=2)) == [0, 0, 1]


def test_new_pod_and_start_of_the_platform_are_handled():
    assert handled(STOPPED, ONLINE, STOPPED, pod=NEW) == [1, 0, 0]
    assert handled(RESTARTED, is_first_process=True) == [1]


def check_times(pod_at):
    time = [0]
    checks = NewPodChecks(30.0, lambda: time[0])
    unconfigured = replace(STOPPED, configured=False)
    times = []
    for time[0] in range(0, 1100, 5):
        if checks.is_due(pod_at(time[0]), unconfigured):
            times.append(time[0])
    return times


def test_delay_for_a_new_pod_doubles_up_to_five_minutes():
    assert check_times(lambda _: NEW) == [0, 30, 90, 210, 450, 750, 1050]


def test_removal_of_the_annotation_ends_the_delay():
    assert check_times(lambda time: WOKEN if time == 100 else NEW)[:5] == [0, 30, 90, 100, 130]


def test_removal_of_the_time_ends_one_delay_and_keeps_the_count():
    assert check_times(lambda time: NOT_DELAYED if time == 100 else NEW)[:5] == [0, 30, 90, 100, 340]
