"""Reads the configuration of Argo Workflows controllers from their ConfigMaps."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

import yaml

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden, NotFound
from steps.clients.kube.metadata import Meta
from tiphys.clients.objects import ObjectClient
from tiphys.doctor.check_controllers import Controllers, watched_namespaces

DEFAULT_CONFIG_MAP = "workflow-controller-configmap"


@dataclass(frozen=True)
class ArgoConfig:
    """The configuration of one Argo Workflows controller.

    Attributes:
        workload: The controller's Deployment or StatefulSet.
        container: The container that runs the controller.
        name: Name of the ConfigMap.
        values: Parsed settings. Empty if they cannot be read.
        problem: The reason why the settings cannot be read, or "".
    """

    workload: Object
    container: Object
    name: str
    values: Object
    problem: str = ""

    @property
    def namespace(self) -> str:
        return Meta(self.workload).namespace

    @property
    def instance_id(self) -> str:
        """Return the controller's instance ID, or ""."""
        return str(self.get("instanceID") or "")

    def get(self, path: str) -> Any:
        """Return the setting at a dotted path, or None."""
        value: Any = self.values
        for key in path.split("."):
            value = value.get(key) if isinstance(value, dict) else None
        return value

    def watches(self, namespace: str) -> bool:
        """Return whether the controller watches `namespace`. Command-line flags override the controller's ConfigMap."""
        watched = watched_namespaces(self.container, self.namespace) or {self.get("namespace") or namespace}
        return namespace in watched


def read_all(kube: ObjectClient, controllers: Controllers) -> list[ArgoConfig]:
    """Return the configuration of each Argo controller, in the order of `controllers.workloads`."""
    return [_read(kube, workload, container) for workload, container in controllers.workloads]


def responsible(configs: list[ArgoConfig], namespace: str, instance_id: str) -> ArgoConfig | None:
    """Return the controller that is known to handle this namespace and instance ID, or None."""
    readable = (config for config in configs if not config.problem)
    return next((item for item in readable if item.watches(namespace) and item.instance_id == instance_id), None)


def parse(data: Mapping[str, str]) -> Object:
    """Parse a controller's ConfigMap.

    It holds either one document under `config`, or one key per setting (Argo, config/controller.go).

    Raises:
        yaml.YAMLError: A value is not valid YAML, or `config` is not a mapping.
    """
    if "config" not in data:
        return {key: yaml.safe_load(text) for key, text in data.items()}
    values = yaml.safe_load(data["config"]) or {}
    if not isinstance(values, dict):
        raise yaml.YAMLError("the value of `config` is not a mapping")
    return values


def _read(kube: ObjectClient, workload: Object, container: Object) -> ArgoConfig:
    name = _config_map_name(container)
    values: Object = {}
    problem = ""
    try:
        values = parse(kube.within(Meta(workload).namespace).get("configmaps", name).get("data") or {})
    except Forbidden:
        problem = "you do not have permission to read it"
    except NotFound:
        problem = "it does not exist"
    except yaml.YAMLError:
        problem = "it is not valid YAML"
    return ArgoConfig(workload, container, name, values, problem)


def _config_map_name(container: Object) -> str:
    arguments = [*(container.get("command") or []), *(container.get("args") or [])]
    for argument, following in zip(arguments, [*arguments[1:], ""], strict=False):
        option, _, value = argument.partition("=")
        if option == "--configmap":
            return str(value or following)
    variables = {variable["name"]: variable.get("value") for variable in container.get("env") or []}
    return str(variables.get("ARGO_CONFIGMAP") or DEFAULT_CONFIG_MAP)
