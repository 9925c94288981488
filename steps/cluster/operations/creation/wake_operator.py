"""Makes the operator look at a new pod at once.

After each look at a pod that it cannot add yet, the operator doubles its delay, from 30 s to five minutes
(`_pod_create_retry_delay` in 26.10.0-2.3.2). It keeps the time of the next look in an annotation of the pod.
"""

from contextlib import suppress

from steps.clients.kube.errors import Forbidden, NotFound
from steps.cluster.model.client import Kube
from steps.cluster.state.operator.pending_work import CREATION_ANNOTATION


def wake_operator(kube: Kube, pod: str) -> None:
    """Remove that annotation. Without the permission, the pod only waits longer."""
    with suppress(Forbidden, NotFound):
        kube.annotate("pods", pod, {CREATION_ANNOTATION: None})
