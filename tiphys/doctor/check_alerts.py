"""Checks the mapping from alerts to runbooks, so that an error in it is found before an alert fires."""

from collections.abc import Iterator

from steps.clients.kube.api import Object
from steps.clients.kube.config_maps import BinaryKeys, config_map_data
from steps.clients.kube.errors import Forbidden, NotFound
from steps.clients.kube.pods import name_of
from steps.runbooks.dispatch_alerts import rules
from steps.runbooks.dispatch_alerts.mapping import MAPPING, parse_settings
from tiphys.clients.objects import ObjectClient
from tiphys.doctor.findings import OK, WARNING, Finding


def check(kube: ObjectClient, objects: list[Object]) -> Iterator[Finding]:
    """Validate the ConfigMap that maps alerts to runbooks.

    The manifests in `objects` define which runbooks and parameters the mapping may use. Yield nothing if the ConfigMap
    is missing or unreadable.
    """
    try:
        data = config_map_data(kube.get("configmaps", MAPPING))
    except Forbidden, NotFound, BinaryKeys:  # `check_config_maps` reports the last.
        return
    allowed: dict[str, str] = next((item["data"] for item in objects if name_of(item) == rules.RULES), {})
    settings = parse_settings(data, rules.decode(allowed))
    if problems := tuple(problem for problems in settings.problems.values() for problem in problems):
        yield Finding("alert-mapping", WARNING, "the mapping from alerts to runbooks has errors", problems)
    else:
        yield Finding("alert-mapping", OK, f"alerts that are mapped to runbooks: {len(settings.actions)}")
