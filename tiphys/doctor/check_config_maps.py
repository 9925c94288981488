"""Finds keys that cannot be read in the ConfigMaps that users edit. Kubernetes passes no such key to a step."""

from collections.abc import Iterator

from steps.clients.kube.config_maps import BinaryKeys, config_map_data
from steps.clients.kube.errors import Forbidden, NotFound
from steps.cluster.model.policy.declared import CONFIG_MAP
from steps.cluster.model.policy.settings import SETTINGS
from steps.cluster.model.spec.profiles import PROFILES
from steps.runbooks.dispatch_alerts.mapping import MAPPING
from tiphys.clients.objects import ObjectClient
from tiphys.doctor.findings import ERROR, Finding


def check(kube: ObjectClient) -> Iterator[Finding]:
    for name in (SETTINGS, CONFIG_MAP, PROFILES, MAPPING):
        try:
            config_map_data(kube.get("configmaps", name))
        except Forbidden, NotFound:
            continue
        except BinaryKeys as error:
            yield Finding("config-maps", ERROR, f"ConfigMap {name} has binary data", (str(error),))
