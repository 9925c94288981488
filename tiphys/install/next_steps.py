"""The summary printed after an install: installed parts, webhook usage, and how to opt clusters in."""

from collections.abc import Iterator

from eventsources.scopes import ALERTS_ROUTE
from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden, NotFound
from steps.clients.kube.kubectl import FIELD_MANAGER_OPTION
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.cluster.model.labels import BACKUPS_LABEL, BINLOGS_LABEL, DRILLS_LABEL, GAME_DAY_LABEL, SCRATCH_LABEL
from steps.cluster.model.policy.declared import CONFIG_MAP as DECLARED
from steps.orchestration.incidents.targets import INCIDENTS_LABEL
from tiphys.clients.declared import clusters_with_declared
from tiphys.clients.objects import ObjectClient
from tiphys.install import credentials, node_permissions
from tiphys.install.pack import GITHUB, TLS, InstallOptions
from tiphys.install.selection import Selection

Clusters = dict[str, list[str]]
"""The features that each cluster has opted in to, by cluster name."""

_FEATURES = {
    "backups": (BACKUPS_LABEL, "on"),
    "binlogs": (BINLOGS_LABEL, "on"),
    "drills": (DRILLS_LABEL, "allowed"),
    "game days": (GAME_DAY_LABEL, "on"),
    "incident reports": (INCIDENTS_LABEL, "on"),
}


def parts(namespace: str, selected: Selection) -> Iterator[str]:
    options = selected.options
    yield f"Team kit:          in namespace {namespace}"
    if options.delegation:
        yield "Delegation:        in force; bind people to its Roles (docs/access.md)"
    if not options.events:
        yield "Events:            not installed (--events adds the webhook)"
    elif options.events_namespace:
        yield f"Events:            on the shared bus in namespace {options.events_namespace}"
    else:
        yield f"Events:            on {'its own bus' if options.own_bus else 'the existing EventBus default'}"
    if options.node_permissions:
        yield "Node permissions:  granted"
    else:
        state = "left unchanged" if selected.leaves_nodes else "not granted"
        yield f"Node permissions:  {state}. For drain drills, an administrator runs:"
        yield f"  {node_permissions.command('install', namespace)}"


def webhook(objects: list[Object], options: InstallOptions, example: str, *, is_new: bool) -> Iterator[str]:
    """Yield the webhook's address and the commands that read its token and call it."""
    for source in objects:
        routes = source["spec"].get("webhook") or {} if source["kind"] == "EventSource" else {}
        route = next((item for item in routes.values() if item["endpoint"].endswith("/check-cluster")), None)
        if route is None:
            continue
        namespace = Meta(source).namespace
        service = f"{name_of(source)}-eventsource-svc"
        yield "\nThe webhook has a new token." if is_new else "\nThe webhook's tokens have not changed."
        if ALERTS_ROUTE in routes:
            yield f"Alertmanager needs the one in Secret {routes[ALERTS_ROUTE]['authSecret']['name']}."
        yield "To read the one for check-cluster:"
        yield f"  TOKEN=$(kubectl -n {namespace} get secret {route['authSecret']['name']} \\"
        yield "    -o jsonpath='{.data.token}' | base64 -d)"
        if options.host:
            url = f"https://{options.host}"
            yield f"\nThe webhook is at {url}, and accepts calls from {', '.join(options.allow)}. To try it:"
        else:
            scheme = "https" if TLS in options.overlays else "http"
            # Add `--insecure`, because the certificate is issued for the Service's name and not for 127.0.0.1.
            url = f"{'--insecure ' if scheme == 'https' else ''}{scheme}://127.0.0.1:12000"
            yield f"\nThe webhook is at {scheme}://{service}.{namespace}.svc:12000\ninside the cluster. To try it here:"
            yield f"  kubectl -n {namespace} port-forward service/{service} 12000 &"
        yield "  curl -H \"Authorization: Bearer $TOKEN\" -H 'Content-Type: application/json' \\"
        yield f'       -d \'{{"cluster":"{example}"}}\' {url}{route["endpoint"]}'
    if GITHUB in options.overlays:
        for secret in credentials.generated_secrets(objects):
            if "secret" in secret["data"]:
                name = name_of(secret)
                yield f"  (The secret for {options.repository} is in Secret {name}, key `secret`; see docs/webhook.md)"


def find_clusters(kube: ObjectClient) -> Clusters | None:
    """Return the MySQL clusters of the namespace, or None if they cannot be listed."""
    try:
        listed = clusters_with_declared(kube)
    except Forbidden, NotFound:
        return None
    clusters = {}
    for cluster in listed:
        name = name_of(cluster)
        labels = Meta(cluster).labels
        if SCRATCH_LABEL not in labels:
            clusters[name] = [feature for feature, (label, value) in _FEATURES.items() if labels.get(label) == value]
    return dict(sorted(clusters.items()))


def clusters(namespace: str, found: Clusters | None) -> Iterator[str]:
    """Yield lines that list the clusters, explain how to opt a cluster in, and suggest commands to run next."""
    if found:
        yield f"\nClusters in namespace {namespace}:"
        width = max(map(len, found))
        yield from (f"  {name:<{width}}  {', '.join(features) or 'not opted in'}" for name, features in found.items())
    if without := [name for name, features in (found or {}).items() if "backups" not in features]:
        yield "\nFor nightly backups and point-in-time recovery, label a cluster:"
        yield f"  kubectl -n {namespace} label --overwrite innodbcluster {without[0]} \\"
        yield f"    {BACKUPS_LABEL}=on {BINLOGS_LABEL}=on {FIELD_MANAGER_OPTION}"
        yield "If Helm or a GitOps tool manages the cluster, declare the labels in the"
        yield f"ConfigMap {DECLARED} instead (docs/production-checklist.md)."
    yield f"\nNext:\n  tiphys templates -n {namespace}"
    if found:
        yield f"  tiphys submit check-cluster -n {namespace} -p cluster={next(iter(found))} --wait"
    elif found is not None:
        yield f"  tiphys submit deploy-cluster -n {namespace} -p cluster=demo --wait"
