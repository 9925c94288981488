"""Checks the notification settings without sending anything."""

from typing import Any

from steps.clients.kube.errors import Forbidden, NotFound
from steps.clients.kube.metadata import Meta
from steps.cluster.model.policy.settings import SETTINGS
from steps.orchestration.notify import senders, settings, state
from tiphys.clients.objects import ObjectClient
from tiphys.doctor.findings import OK, WARNING, Finding

CHECK = "notifications"


def check(kube: ObjectClient) -> Finding:
    """Report the notification destinations, any invalid lines in their settings, and any undelivered messages."""

    def read(resource: str, name: str) -> dict[str, Any]:
        try:
            return kube.get(resource, name)
        except NotFound:
            return {}

    test = f"tiphys notify test -n {kube.namespace}"
    try:
        annotations = Meta(read("configmaps", SETTINGS)).annotations
        name = annotations.get(settings.RENAMED, settings.NOTIFY_SECRET)
        found = settings.parse(read("secrets", name) or None, {}, name)
        stored = read("configmaps", state.STATE_CONFIGMAP).get("data") or {}
    except Forbidden:
        return Finding(CHECK, OK, "not checked, because you may not read the Secret", (test,))
    if not found.created:
        create = f"kubectl -n {kube.namespace} create secret generic {name} --from-file={settings.URLS_KEY}=FILE"
        return Finding(CHECK, OK, "off; failed runs are not reported to anyone", (create,))
    if not found.destinations:
        return Finding(CHECK, WARNING, f"the Secret {name} has no URL in its key {settings.URLS_KEY}")
    services, problems = [], []
    for destination in found.destinations:
        try:
            services.append(senders.sender_for(destination.url).service)
        except senders.NotSent as error:
            problems.append(f"line {destination.line} of the Secret {name}: {error}")
    if waiting := [item for item in state.load(stored.get(state.KEY, "")).queue if not item.claimed_until]:
        problems.append(f"undelivered messages: {len(waiting)}, the oldest from {waiting[0].message.at}")
    if problems:
        return Finding(CHECK, WARNING, "; ".join(problems), (test,))
    return Finding(CHECK, OK, f"{', '.join(services)}; {'with' if found.heartbeat else 'no'} heartbeat")
