"""Checks the requirements of the selected overlays: enough nodes, an ingress controller, and certificates."""

from collections.abc import Iterator

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from tiphys.clients.objects import ObjectClient, UnknownKind
from tiphys.doctor.findings import ERROR, OK, WARNING, Finding
from tiphys.install.pack import certificates


def check(kube: ObjectClient, objects: list[Object]) -> Iterator[Finding]:
    """Yield a finding for each requirement of the EventBus, TLS and Ingress objects."""
    for manifest in objects:
        local = kube.within(Meta(manifest).namespace)
        if manifest["kind"] == "EventBus" and (replicas := manifest["spec"]["jetstream"].get("replicas", 1)) > 1:
            yield _nodes(kube, int(replicas))
        for name in sorted(certificates(manifest)):
            yield from _certificate(local, name, f"the webhook's pods, {name_of(manifest)}", ERROR)
        if manifest["kind"] == "Ingress":
            yield from _ingress(local, manifest)


def _nodes(kube: ObjectClient, replicas: int) -> Finding:
    try:
        nodes = kube.objects_of(kube.resource("v1", "Node"))
    except Forbidden:
        return Finding(
            "nodes", WARNING, f"the event bus needs {replicas} nodes, but you do not have permission to list nodes"
        )
    if len(nodes) < replicas:
        text = f"the event bus needs {replicas} nodes for its replicas, but the cluster has {len(nodes)}"
        return Finding("nodes", WARNING, text, ("for a small cluster: tiphys install --overlay single-node",))
    return Finding("nodes", OK, f"{len(nodes)}, for {replicas} replicas of the event bus")


def _ingress(kube: ObjectClient, ingress: Object) -> Iterator[Finding]:
    class_name = ingress["spec"]["ingressClassName"]
    try:
        listed = kube.objects_of(kube.resource("networking.k8s.io/v1", "IngressClass"))
    except Forbidden, UnknownKind:
        yield Finding("ingress-class", WARNING, f"you do not have permission to check for ingress class {class_name}")
        return
    names = sorted(name_of(item) for item in listed)
    if class_name in names:
        yield Finding("ingress-class", OK, class_name)
    else:
        text = f"no ingress class {class_name}, so the Ingress is not served (available: {', '.join(names) or 'none'})"
        yield Finding("ingress-class", ERROR, text, ("install the ingress controller that the overlay needs",))
    for tls in ingress["spec"].get("tls", []):
        if name := tls.get("secretName"):
            yield from _certificate(kube, name, ", ".join(tls["hosts"]), WARNING)


def _certificate(kube: ObjectClient, name: str, user: str, level: str) -> Iterator[Finding]:
    if kube.find_object(_secret(name)) is None:
        text = f"no Secret {name} in {kube.namespace} with the certificate for {user}"
        fix = f"kubectl -n {kube.namespace} create secret tls {name} --cert FILE --key FILE"
        yield Finding("certificate", level, text, (fix, "or have cert-manager create it (docs/install.md)"))


def _secret(name: str) -> Object:
    return {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}}
