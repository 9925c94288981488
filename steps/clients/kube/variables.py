"""Compares a step's environment with the Secrets and ConfigMaps from which its pod got it."""

import base64
import os
from collections.abc import Callable, Collection
from functools import cache

from steps.clients.kube.api import KubeApi, Object, open_connection
from steps.core.documents import lookup
from steps.core.errors import StepError
from steps.core.own_pod import OwnPod

_RESOURCES = {"secretKeyRef": "secrets", "configMapKeyRef": "configmaps"}


class VariableSources:
    """An object that is missing or unreadable counts as unchanged, because it may be in the middle of a replacement."""

    def __init__(self, pod: OwnPod, warn: Callable[[str], None], ignored: Collection[str] = ()) -> None:
        self._kube = KubeApi(open_connection(), pod.namespace)
        self._pod = pod
        self._warn = warn
        self._ignored = ignored
        self._container: Object = {}
        self._values: dict[str, str] = {}
        self._secrets: dict[str, Object | None] = {}

    def changed_variables(self) -> dict[str, str]:
        """Return the new values, of which a removed one is empty. Never log them."""
        find = cache(self._find)
        for variable in self._variables():
            for field, resource in _RESOURCES.items():
                reference = lookup(variable, "valueFrom", field)
                if reference and (source := find(resource, reference["name"])):
                    self._note(variable["name"], resource, lookup(source, "data", reference["key"]) or "")
        return {name: value for name, value in self._values.copy().items() if value != os.environ.get(name, "")}

    def add_secret(self, name: str) -> None:
        """Remember the content of a Secret that the step reads by itself."""
        self._secrets = {name: self._content(name)} | self._secrets

    def changed_secrets(self) -> list[str]:
        return [name for name, content in self._secrets.items() if self._content(name) not in (None, content)]

    def _note(self, variable: str, resource: str, stored: str) -> None:
        # If an optional key has always been absent, the variable can have a value from the image or from `envFrom`.
        if stored or variable in self._values:
            self._values[variable] = os.fsdecode(base64.b64decode(stored)) if resource == "secrets" else stored

    def _variables(self) -> list[Object]:
        if not self._container and (pod := self._find("pods", self._pod.name)):
            self._container = next(each for each in pod["spec"]["containers"] if each["name"] == "main")
        return [each for each in self._container.get("env") or [] if each["name"] not in self._ignored]

    def _content(self, secret: str) -> Object | None:
        return (self._find("secrets", secret) or {}).get("data")

    def _find(self, resource: str, source_name: str) -> Object | None:
        try:
            return self._kube.find(resource, source_name)
        except StepError as error:
            self._warn(f"The step cannot look for new keys or settings. {error}")
            return None
