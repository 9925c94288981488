"""The rule that a token alone can neither destroy nor disclose data: such a run waits for a person's approval."""

import os
from collections.abc import Callable

from steps.clients.kube.errors import Forbidden, NotFound
from steps.cluster.model.client import Kube
from steps.cluster.model.origin import trigger_of
from steps.cluster.model.policy.auto_repair import AUTO_REPAIR
from steps.cluster.model.policy.declared import read_declarations
from steps.cluster.model.policy.expiry import EXPIRY_TRIGGER, expiry_of

type Hazard = Callable[[], str]
"""Returns what a run would destroy or disclose, as a phrase that follows "it would", or else an empty string.

It is called only if an event may have started the run.
"""

_TRUSTED_TRIGGERS = ("", "call", "schedule", "calendar", AUTO_REPAIR, EXPIRY_TRIGGER)
"""The triggers of people, of their pipelines, and of the automation that a cluster has opted in to."""


def reason_to_ask(kube: Kube, hazard: Hazard | None) -> str:
    """Return why this run needs an approval on any cluster, or an empty string."""
    if hazard and (origin := _untrusted_origin(kube)) and (harm := hazard()):
        return f"{origin}, and it would {harm}"
    return ""


def volume_deletion(kube: Kube, name: str) -> str:
    """The hazard of a plan that deletes volumes of the cluster `name`."""
    cluster = kube.find_cluster(name)
    declarations = read_declarations(kube)
    is_temporary = cluster and not declarations.problem(name) and expiry_of(declarations.apply(cluster))
    return "" if is_temporary else f"delete volumes of the permanent cluster {name}"


def _untrusted_origin(kube: Kube) -> str:
    if not (run := os.environ.get("TIPHYS_WORKFLOW")):
        return ""
    try:
        trigger = trigger_of(kube.get("workflows", run))
    except Forbidden, NotFound:
        return "the trigger of this run cannot be read"
    return "" if trigger in _TRUSTED_TRIGGERS else f"the trigger {trigger} has started this run"
