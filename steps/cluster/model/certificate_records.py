"""The annotation in which a server's pod keeps the fingerprint that the CA or Kubernetes has verified.

With it, a later step needs neither a valid certificate nor the pod's kubelet. Whoever can write the annotation can also
change the pod's image, so it is as trustworthy as the pod. For the same reason, no account has that right only for
this: the steps that may patch pods, such as the hourly check, record for the others.
"""

from contextlib import closing, suppress
from functools import partial
from typing import NamedTuple

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden, NotFound
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import address_of, is_ready, name_of
from steps.cluster.model import client
from steps.cluster.model.client import CLUSTER_LABEL
from steps.core.log import log
from steps.core.threads import start_daemon

ANNOTATION = "tiphys.dev/certificate"
"""The pod's UID, a slash, and the fingerprint. The UID makes a copy on another pod worthless."""
_SECONDS = 10.0


class ServerAddress(NamedTuple):
    namespace: str
    cluster: str
    address: str


class _Verified(NamedTuple):
    fingerprint: str
    pod_uid: str | None


_verified: dict[ServerAddress, _Verified] = {}


def is_recorded(pod: Object, fingerprint: str) -> bool:
    return Meta(pod).annotations.get(ANNOTATION) == _record(pod, fingerprint)


def note_verified(server: ServerAddress, fingerprint: str, pod_uid: str | None = None) -> None:
    """Keep a fingerprint for `record_certificates`. A CA vouches for no particular pod, so it gives no `pod_uid`."""
    _verified[server] = _Verified(fingerprint, pod_uid)


def record_certificates(namespace: str) -> None:
    """Record the certificates that this process has verified. It never fails, and waits only briefly."""
    if not _verified:
        return
    try:
        start_daemon(partial(_annotate_pods, namespace)).result(_SECONDS)
    except Exception as error:  # The step has its result, which nothing may change now.
        log("certificates-not-recorded", why=str(error) or "the API server did not answer in time")


def _annotate_pods(namespace: str) -> None:
    with closing(client.connect(namespace)) as kube, suppress(Forbidden):
        # The operator tries to rejoin a server whose pod changes, so a pod that is not ready is left alone.
        for pod in filter(is_ready, kube.all("pods", f"{CLUSTER_LABEL},component=mysqld")):
            fingerprint = _verified_fingerprint(namespace, pod)
            if fingerprint and not is_recorded(pod, fingerprint):
                with suppress(NotFound):
                    kube.annotate("pods", name_of(pod), {ANNOTATION: _record(pod, fingerprint)})


def _verified_fingerprint(namespace: str, pod: Object) -> str:
    verified = _verified.get(ServerAddress(namespace, Meta(pod).labels[CLUSTER_LABEL], address_of(pod)))
    if verified and verified.pod_uid in (None, Meta(pod).uid):
        return verified.fingerprint
    return ""


def _record(pod: Object, fingerprint: str) -> str:
    return f"{Meta(pod).uid}/{fingerprint}"
