"""Error messages for missing node permissions, which are an optional part of the installation."""

from collections.abc import Sequence

from steps.clients.kube.cordon import ANNOTATION
from steps.clients.kube.errors import Forbidden
from steps.cluster.locks.journal import JOURNAL_CONFIGMAP


class CordonNotRemoved(Forbidden):
    """A node may still be cordoned, because the service account lost its node permissions during the drill."""

    @classmethod
    def of(cls, workflow: str, namespace: str) -> CordonNotRemoved:
        remove_entry = f'-p \'{{"data":{{"{workflow}":null}}}}\''
        return cls(
            f"The drain drill {workflow} may have left a node cordoned, and namespace {namespace} no longer has the "
            f"node permissions to uncordon it. {_how_to_grant(namespace)}. The next reap then uncordons the node. "
            f"Alternatively, the administrator finds the node whose annotation {ANNOTATION} names this drill, and "
            f"runs `kubectl uncordon NODE` and `kubectl annotate node NODE {ANNOTATION}-`. Then clear this error with "
            f"`kubectl -n {namespace} patch configmap {JOURNAL_CONFIGMAP} {remove_entry}`."
        )


def refusal(missing: Sequence[str], namespace: str) -> str:
    """Return the refusal message for a drain that lacks the given cluster-wide permissions."""
    return (
        f"a drain drill needs the node permissions, and its service account lacks cluster-wide permission to "
        f"{', '.join(missing)}. {_how_to_grant(namespace)}"
    )


def _how_to_grant(namespace: str) -> str:
    return (
        f"A cluster administrator can grant them with `tiphys install -n {namespace} --only-node-permissions`, "
        "the chart value nodePermissions.enabled=true, or the Kustomize folder manifests/node-permissions"
    )
