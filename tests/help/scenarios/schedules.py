"""Changes the times of CronWorkflows during a test."""

from contextlib import ExitStack, contextmanager

_LEAP_DAY = ["0 0 29 2 *"]
EVERY_MINUTE = ["* * * * *"]


def postponed(kube, *names):
    """Postpone some schedules, or all of them. Suspending them would make every health check warn."""
    return rescheduled(kube, _LEAP_DAY, *names)


@contextmanager
def rescheduled(kube, times, *names):
    with ExitStack() as stack:
        for schedule in kube.all("cronworkflows"):
            name = schedule["metadata"]["name"]
            if name in names or not names:
                stack.callback(
                    kube.patch, "cronworkflows", name, {"spec": {"schedules": schedule["spec"]["schedules"]}}
                )
                kube.patch("cronworkflows", name, {"spec": {"schedules": times}})
        yield
