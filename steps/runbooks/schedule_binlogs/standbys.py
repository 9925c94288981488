"""Keeps a follower for each standby and each demoted cluster, and collects the standbys' metrics."""

from datetime import UTC, datetime

from steps.cluster.health.finding import CRITICAL, OK, health
from steps.cluster.health.standby import judge_role
from steps.cluster.model.client import Kube
from steps.cluster.model.standby_role import FOLLOW, role_of
from steps.cluster.state.follower import status_of
from steps.core.errors import StepError
from steps.runbooks.schedule_binlogs.mirrors import Supervised
from steps.runbooks.schedule_binlogs.runs import ClusterRuns, live_runs


def reconcile_standbys(kube: Kube, now: datetime) -> Supervised:
    result = Supervised()
    fenced = [each for each in kube.clusters() if role_of(each).must_be_fenced and not each.is_being_deleted]
    live = live_runs(kube) if fenced else []
    for cluster in fenced:
        runs, status = ClusterRuns(kube, cluster, live, now), status_of(cluster)
        try:
            runs.remove_silent(FOLLOW, datetime.fromtimestamp(status.written, UTC))
            runs.ensure_running(kube.get("workflowtemplates", FOLLOW))
        except StepError as error:
            result.problems.append(f"The follower of {cluster.name}: {str(error).rstrip('.')}.")
        result.started += runs.started
        following, *others = judge_role(cluster, now.timestamp())
        if following.severity != OK or health(others) == CRITICAL:
            result.failing += 1
        result.lag_seconds = max(
            result.lag_seconds, (status.age(now.timestamp()) or 0) - role_of(cluster).delay_seconds
        )
    return result
