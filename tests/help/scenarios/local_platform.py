"""A local platform as the scenarios use it."""

from contextlib import contextmanager, nullcontext

from tests.help.scenarios.join_guards import guarding_all_clusters
from tests.help.scenarios.platform_run import SHORT_TIMERS, start, stop
from tests.help.scenarios.schedules import postponed


@contextmanager
def local_platform(*, with_schedules=False, nodes=3, timers=SHORT_TIMERS):
    """Start a platform in a temporary directory, and fail if it leaves a process behind.

    To save CPU, the CronWorkflows are postponed by default. Use `run_schedule` to run one.
    """
    running = start(nodes, timers)
    try:
        with nullcontext() if with_schedules else postponed(running.kube), guarding_all_clusters(running.kube):
            yield running
    finally:
        left = stop(running)
    assert not left, f"tiphys down left processes behind: {left}"
