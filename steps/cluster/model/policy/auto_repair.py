"""The annotations with which a cluster allows repairs that no person has started."""

from dataclasses import dataclass

from steps.cluster.model.client import Kube
from steps.cluster.model.labels import TRIGGER_LABEL
from steps.cluster.model.resource import Cluster
from steps.core.documents import lookup
from steps.core.parameters import spelling

AUTO_REPAIR = "auto-repair"
"""Name of the template, of the kill switch, and of the trigger in the label of the runs that it starts."""
RUNBOOKS = "tiphys.dev/auto-repair"
KEEP_BINLOGS = "tiphys.dev/auto-repair-keep-binlogs"
MAX_STORAGE = "tiphys.dev/auto-repair-max-storage"
CURES = REPAIR, PURGE, RESIZE = "repair-cluster", "purge-binlogs", "resize-storage"


@dataclass(frozen=True)
class RepairPolicy:
    """The runbooks that may start automatically, and their limits. An invalid limit disables its runbook."""

    runbooks: tuple[str, ...]
    keep_seconds: int
    max_storage: str
    problems: tuple[str, ...]

    @classmethod
    def of(cls, cluster: Cluster) -> RepairPolicy:
        """Read the annotations of a cluster, to which its declaration must have been applied."""
        annotations = cluster.annotations
        names = annotations.get(RUNBOOKS, "").lower().replace(",", " ").split()
        keep = spelling.normalize("duration", annotations.get(KEEP_BINLOGS) or "24h")
        size = spelling.normalize("size", annotations.get(MAX_STORAGE, ""))
        unknown = [name for name in names if name not in (*CURES, "off", "none")]
        problems = {name: f"{RUNBOOKS} has {name!r:.40}, expected any of {', '.join(CURES)}" for name in unknown}
        if PURGE in names and (problem := spelling.problem("duration", keep)):
            problems[PURGE] = f"{KEEP_BINLOGS} is {keep!r:.40}: {problem}"
        if RESIZE in names and (problem := spelling.problem("size", size)):
            problems[RESIZE] = f"{RESIZE} needs a maximum size in {MAX_STORAGE}: {problem}"
        allowed = tuple(name for name in CURES if name in names and name not in problems)
        return cls(allowed, spelling.duration_seconds(keep) or 0, size, tuple(problems.values()))

    @property
    def is_requested(self) -> bool:
        return bool(self.runbooks or self.problems)


def is_automatic(kube: Kube, workflow: str) -> bool:
    """Return whether auto-repair has started a run. The mark is a label, which the caller of a webhook cannot set."""
    return (
        bool(workflow) and lookup(kube.find("workflows", workflow), "metadata", "labels", TRIGGER_LABEL) == AUTO_REPAIR
    )
