"""Makes the CronWorkflow `schedule-binlogs` run less often while no cluster needs it.

The CronWorkflow's `when` condition checks an idle label. The label is not in any manifest, so a GitOps sync does not
reset it. If the label is removed anyway, the CronWorkflow runs within a minute and sets it again.
"""

from steps.clients.kube.metadata import Meta
from steps.cluster.model.client import Kube
from steps.cluster.model.labels import BINLOGS_LABEL
from steps.cluster.model.policy.declaration import JOIN_GUARD
from steps.cluster.model.standby_role import role_of
from steps.core.errors import StepError
from steps.core.log import log
from steps.orchestration.schedules.mirrors import select_mirrors
from steps.orchestration.schedules.start import select_clusters

SCHEDULE = "schedule-binlogs"
IDLE_LABEL = "tiphys.dev/idle"


def set_idle(kube: Kube, *, idle: bool) -> None:
    """Set or remove the CronWorkflow's idle label. A failure is only logged, because it affects only the interval."""
    value = "true" if idle else None
    try:
        schedule = kube.find("cronworkflows", SCHEDULE)
        if schedule is not None and Meta(schedule).labels.get(IDLE_LABEL) != value:
            kube.label("cronworkflows", SCHEDULE, {IDLE_LABEL: value})
            log("schedule-interval-changed", schedule=SCHEDULE, idle=idle)
    except StepError as error:
        log("schedule-interval-not-changed", schedule=SCHEDULE, why=str(error))


def has_second_site(kube: Kube) -> bool:
    """Return whether a mirror or a follower must be supervised."""
    return bool(select_mirrors(kube)) or any(role_of(each).must_be_fenced for each in kube.clusters())


def resume_if_needed(kube: Kube) -> None:
    """Restore the schedule's normal interval. `reap` calls this, because it runs more often than the idle schedule."""
    if any(select_clusters(kube, label)[0] for label in (BINLOGS_LABEL, JOIN_GUARD)) or has_second_site(kube):
        set_idle(kube, idle=False)
