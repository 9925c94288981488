"""The dependencies of Tiphys, with their reference versions, minimum versions and install commands."""

import re
from dataclasses import dataclass

Version = tuple[int, ...]


@dataclass(frozen=True)
class KnownProblem:
    """A problem of all versions from `first` up to, but not including, `fixed`. A fatal one is an error."""

    first: Version
    fixed: Version
    effect: str
    is_fatal: bool = False


@dataclass(frozen=True)
class Upstream:
    """A third-party component that Tiphys depends on.

    Attributes:
        check_prefix: Prefix of the names of its doctor checks.
        version: The version that Tiphys was developed against.
        oldest: Minimum supported version.
        namespace: Default namespace in its upstream manifests.
        images: Possible image names of its controller.
        part_of: Value of its `app.kubernetes.io/part-of` label.
        api: API group and version of its kinds.
        kinds: The kinds that Tiphys uses.
        install_commands: Commands that install `version`.
        lacked: Explanation of why versions before `oldest` do not work, or "".
        problems: Known problems of versions since `oldest`.
    """

    name: str
    check_prefix: str
    version: str
    oldest: Version
    namespace: str
    images: tuple[str, ...]
    part_of: str
    api: str
    kinds: tuple[str, ...]
    install_commands: tuple[str, ...]
    lacked: str = ""
    problems: tuple[KnownProblem, ...] = ()


_CRASH = "one pod with a malformed annotation crashes the controller until it is deleted (CVE-2026-40886)"
_OPEN_TEMPLATES = (
    "Argo Server shows templates without a valid token (CVE-2026-28229), and podSpecPatch bypasses "
    "templateReferencing (CVE-2026-31892)"
)
_OPEN_ARCHIVE = "a user who may list one namespace can list the archived runs of all others"
_LOST_LOCKS = "a restart of the controller releases the locks of running runbooks (argoproj/argo-workflows#16160)"
_LOST_SLOT = "a slot is lost if its ConfigMap cannot be read when a run ends (argoproj/argo-workflows#16405)"

WORKFLOWS = Upstream(
    name="Argo Workflows",
    check_prefix="workflows",
    version="v4.1.8",
    oldest=(3, 7),
    namespace="argo",
    images=("workflow-controller",),
    part_of="argo-workflows",
    api="argoproj.io/v1alpha1",
    kinds=("Workflow", "WorkflowTemplate", "CronWorkflow", "WorkflowTaskResult"),
    install_commands=(
        "kubectl create namespace argo",
        "kubectl apply --server-side -n argo -f "
        "https://github.com/argoproj/argo-workflows/releases/download/v4.1.8/install.yaml",
    ),
    problems=(
        KnownProblem((3, 7, 0), (3, 7, 7), "a step whose pod fails before its containers end can count as succeeded"),
        KnownProblem((3, 7, 0), (3, 7, 11), _OPEN_TEMPLATES),
        KnownProblem((4, 0, 0), (4, 0, 2), _OPEN_TEMPLATES),
        KnownProblem((3, 7, 0), (3, 7, 14), _CRASH),
        KnownProblem((4, 0, 0), (4, 0, 5), _CRASH),
        KnownProblem((3, 7, 0), (3, 7, 15), _LOST_LOCKS, is_fatal=True),
        KnownProblem((4, 0, 0), (4, 0, 6), _LOST_LOCKS, is_fatal=True),
        KnownProblem((3, 7, 0), (3, 7, 17), _LOST_SLOT),
        KnownProblem((4, 0, 0), (4, 0, 8), _LOST_SLOT),
        KnownProblem((4, 1, 0), (4, 1, 4), _OPEN_ARCHIVE),
    ),
)
EVENTS = Upstream(
    name="Argo Events",
    check_prefix="events",
    version="v1.9.14",
    # The first version whose Sensors support dlqTrigger (pkg/apis/events/v1alpha1/sensor_types.go).
    oldest=(1, 9, 3),
    namespace="argo-events",
    images=("argo-events",),
    part_of="argo-events",
    api="argoproj.io/v1alpha1",
    kinds=("EventBus", "EventSource", "Sensor"),
    install_commands=(
        "kubectl create namespace argo-events",
        "kubectl apply --server-side -f "
        "https://raw.githubusercontent.com/argoproj/argo-events/v1.9.14/manifests/install.yaml",
    ),
    lacked="an event that cannot start a run is lost without a dead letter",
    problems=(
        KnownProblem((1, 9, 3), (1, 9, 6), "anyone who can edit a Sensor can take over a node (CVE-2025-32445)"),
    ),
)
MYSQL = Upstream(
    name="MySQL Operator",
    check_prefix="operator",
    version="26.10.0-2.3.2",
    oldest=(8, 4),
    namespace="mysql-operator",
    images=("community-operator", "enterprise-operator", "mysql-operator"),
    part_of="mysql-operator",
    api="mysql.oracle.com/v2",
    kinds=("InnoDBCluster", "MySQLBackup"),
    install_commands=(
        "kubectl apply -f https://raw.githubusercontent.com/mysql/mysql-operator/26.10.0-2.3.2/deploy/deploy-crds.yaml",
        "kubectl apply -f "
        "https://raw.githubusercontent.com/mysql/mysql-operator/26.10.0-2.3.2/deploy/deploy-operator.yaml",
    ),
)
ALL = (WORKFLOWS, EVENTS, MYSQL)
KUBERNETES_OLDEST: Version = (1, 29)
"""Minimum Kubernetes version. Server-side apply needs only 1.22, but older versions are long past end of life."""


def parsed(text: str) -> Version | None:
    """Parse a version, or the tag of an image name, into numbers. Return None if it has no version."""
    tag = text.partition("@")[0].rpartition("/")[2].rpartition(":")[2]
    match = re.match(r"v?(\d+)\.(\d+)(?:\.(\d+))?", tag)
    return tuple(int(number) for number in match.groups() if number) if match else None
