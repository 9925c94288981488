"""The Job controller, which runs a Job's pod and replaces failed pods up to the ``backoffLimit``.

As in Kubernetes (``job_controller.go``), the backoff starts at 10 s and doubles with each further failure.
"""

from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Any

from tiphys.local.api.objects import (
    condition,
    is_active,
    is_deleted,
    owned_by,
    pod_from_template,
    random_suffix,
    with_condition,
)
from tiphys.local.api.timestamps import now
from tiphys.local.controllers.caches import Caches, ResourceController

BACKOFF_LIMIT = 6

FIRST_PAUSE, LONGEST_PAUSE = 10.0, 600.0

SERVED = ("template", "selector", "backoffLimit", "suspend")


def is_finished(job: dict[str, Any]) -> bool:
    return any(condition(job, kind).get("status") == "True" for kind in ("Complete", "Failed"))


def backoff_delay(failed: Sequence[dict[str, Any]], now: datetime) -> float:
    """Return the seconds to wait before replacing a Job's `failed` pods, or 0 if the next pod can start now."""
    if not failed:
        return 0.0
    delay = FIRST_PAUSE
    for _ in failed[1:]:
        delay = min(2 * delay, LONGEST_PAUSE)
    return max(0.0, max(map(_finished_at, failed)).timestamp() + delay - now.timestamp())


def _finished_at(pod: dict[str, Any]) -> datetime:
    states = [
        container_status.get("state") or {}
        for container_status in (pod.get("status") or {}).get("containerStatuses") or []
    ]
    times = [finished_at for state in states if (finished_at := (state.get("terminated") or {}).get("finishedAt"))]
    return datetime.fromisoformat(max(times, default="") or pod["metadata"]["creationTimestamp"])


def status(job: dict[str, Any], pods: Sequence[dict[str, Any]]) -> dict[str, Any]:
    counts = {phase: sum(pod["status"].get("phase") == phase for pod in pods) for phase in ("Succeeded", "Failed")}
    old = job.get("status") or {}
    conditions = old.get("conditions") or []
    limit = int(job["spec"].get("backoffLimit", BACKOFF_LIMIT))
    if unsupported := sorted(set(job["spec"]) - set(SERVED)):
        message = (
            f"spec.{unsupported[0]}: not supported by the local platform; the supported fields are {', '.join(SERVED)}"
        )
        conditions = with_condition(conditions, "Failed", True, "NotServed", message)
    elif counts["Succeeded"]:
        conditions = with_condition(conditions, "Complete", True, "CompletionsReached")
    elif counts["Failed"] > limit:
        conditions = with_condition(
            conditions, "Failed", True, "BackoffLimitExceeded", f"Job has reached its backoff limit of {limit} retries"
        )
    elif bool(job["spec"].get("suspend")) != (condition(job, "Suspended").get("status") == "True"):
        suspended = bool(job["spec"].get("suspend"))
        conditions = with_condition(conditions, "Suspended", suspended, "JobSuspended" if suspended else "JobResumed")
    return {
        "startTime": old.get("startTime") or now(),
        "active": sum(map(is_active, pods)),
        "succeeded": counts["Succeeded"],
        "failed": counts["Failed"],
        **({"conditions": conditions} if conditions else {}),
    }


class JobController(ResourceController):
    """Runs one pod at a time for each Job until a pod succeeds."""

    def __init__(self, caches: Caches):
        super().__init__(caches, "jobs")
        caches.enqueue_controllers("pods", "Job", self._queue)

    async def _reconcile(self, key: tuple[str, str]) -> float | None:
        job = self._caches.find("jobs", *key)
        if job is None or is_deleted(job) or is_finished(job):
            return None
        kube, wait = self._caches.kube, None
        # Bypass the cache. Pod names are random, so a stale cache would lead to creating a second pod.
        pods = [pod for pod in await kube.list("pods", key[0], labels=f"job-name={key[1]}") if owned_by(pod, job)]
        new_status = status(job, pods)
        active = [pod for pod in pods if is_active(pod)]
        if job["spec"].get("suspend"):
            for pod in active:
                await self._caches.delete_pod(pod, "its Job is suspended")
        elif not active and not is_finished({"status": new_status}):
            wait = backoff_delay([pod for pod in pods if pod["status"].get("phase") == "Failed"], datetime.now(UTC))
            if not wait:
                pods.append(await kube.create("pods", self._pod(job)))
                new_status = status(job, pods)
        await self._caches.write_status("jobs", job, new_status)
        return wait

    def _pod(self, job: dict[str, Any]) -> dict[str, Any]:
        name = job["metadata"]["name"]
        pod = pod_from_template(job["spec"]["template"], job, {"job-name": name, "batch.kubernetes.io/job-name": name})
        pod["metadata"]["labels"]["batch.kubernetes.io/controller-uid"] = job["metadata"]["uid"]
        pod["metadata"]["name"] = f"{name}-{random_suffix()}"
        return pod
