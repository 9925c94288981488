"""Resolve a container's environment, command and arguments from its spec, as Kubernetes does.

The functions are pure. The caller fetches the ConfigMaps and Secrets that `references` lists, and passes them in.
"""

import base64
import re
from collections.abc import Iterable, Mapping

from steps.clients.kube.api import Object
from tiphys.local.process.launch import LaunchError

Reference = tuple[str, str]
"""A resource type (``configmaps`` or ``secrets``) and an object name."""

_NAME = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
_VARIABLE = re.compile(r"\$(\$|\([^()\s]+\))")
_KEYED = re.compile(r"metadata\.(labels|annotations)\['([^']+)'\]")


def references(container: Object) -> set[Reference]:
    """Return the ConfigMaps and Secrets that a container's environment refers to."""
    found: set[Reference] = set()
    for source in container.get("envFrom") or []:
        if "configMapRef" in source:
            found.add(("configmaps", source["configMapRef"]["name"]))
        if "secretRef" in source:
            found.add(("secrets", source["secretRef"]["name"]))
    for item in container.get("env") or []:
        origin = item.get("valueFrom") or {}
        if "configMapKeyRef" in origin:
            found.add(("configmaps", origin["configMapKeyRef"]["name"]))
        if "secretKeyRef" in origin:
            found.add(("secrets", origin["secretKeyRef"]["name"]))
    return found


def names_services(container: Object) -> bool:
    """Return whether a container's environment refers to a Service address, such as ``$(DEMO_SERVICE_HOST)``."""
    return any("_SERVICE_HOST)" in str(item.get("value")) for item in container.get("env") or [])


def service_variables(services: Iterable[Object]) -> dict[str, str]:
    """Return the host and port variables that Kubernetes defines for Services, such as ``DEMO_SERVICE_HOST``.

    The local kubelet does not export these variables. It only expands references to them in a container's ``env``. The
    local platform has no DNS, so such a reference lets the same manifest reach a Service both locally and on a real
    cluster.
    """
    variables: dict[str, str] = {}
    for service in services:
        address, ports = service["spec"].get("clusterIP"), service["spec"].get("ports") or []
        if address and address != "None" and ports:
            name = service["metadata"]["name"].upper().replace("-", "_")
            variables |= {f"{name}_SERVICE_HOST": str(address), f"{name}_SERVICE_PORT": str(ports[0]["port"])}
    return variables


def contents(obj: Object) -> dict[str, bytes]:
    """Return the decoded data of a ConfigMap or Secret."""
    data = obj.get("data") or {}
    if obj.get("kind") == "Secret":
        return {key: base64.b64decode(value or "") for key, value in data.items()}
    binary = {key: base64.b64decode(value) for key, value in (obj.get("binaryData") or {}).items()}
    return {key: value.encode() for key, value in data.items()} | binary


def resolve(
    container: Object, pod: Object, objects: Mapping[Reference, Object], services: Mapping[str, str] | None = None
) -> dict[str, str]:
    """Return the environment variables that a container's spec defines.

    Args:
        pod: The Pod object, with ``status.podIP`` set.
        objects: The ConfigMaps and Secrets that the container refers to. Missing objects are omitted.
        services: The result of `service_variables`, used to expand references in values.

    Raises:
        LaunchError: A ConfigMap, Secret or key is missing, or a source type is not supported.
    """
    env: dict[str, str] = {}
    for source in container.get("envFrom") or []:
        env.update(_env_from(source, objects))
    for number, item in enumerate(container.get("env") or []):
        path = f"containers[{container['name']}].env[{number}] ({item['name']})"
        if not _NAME.fullmatch(item["name"]):
            raise LaunchError(
                f"{path}: the name must match {_NAME.pattern}, because the variable is passed through a shell"
            )
        if "valueFrom" in item:
            value = _value_from(item["valueFrom"], pod, objects, path)
            if value is not None:
                env[item["name"]] = value
        else:
            env[item["name"]] = expand(item.get("value") or "", {**(services or {}), **env})
    return env


def expand(text: str, env: Mapping[str, str]) -> str:
    """Replace ``$(NAME)`` with the variable's value and ``$$`` with ``$``. Leave unknown names unchanged."""

    def substitute(match: re.Match[str]) -> str:
        reference = match.group(1)
        if reference == "$":
            return "$"
        return env.get(reference[1:-1], match.group(0))

    return _VARIABLE.sub(substitute, text)


def field_value(path: str, pod: Object) -> str:
    """Return the value of a downward API ``fieldRef``. Raise LaunchError if the field is not supported."""
    meta, spec, status = pod["metadata"], pod.get("spec") or {}, pod.get("status") or {}
    if match := _KEYED.fullmatch(path):
        return str((meta.get(match.group(1)) or {}).get(match.group(2), ""))
    fields = {
        "metadata.name": meta["name"],
        "metadata.namespace": meta.get("namespace", ""),
        "metadata.uid": meta.get("uid", ""),
        "spec.nodeName": spec.get("nodeName", ""),
        "spec.serviceAccountName": spec.get("serviceAccountName", "default"),
        "status.hostIP": status.get("hostIP", ""),
        "status.podIP": status.get("podIP", ""),
        "status.podIPs": status.get("podIP", ""),
    }
    if path not in fields:
        raise LaunchError(
            f"fieldRef {path!r} is not supported on the local platform; supported fields: {', '.join(sorted(fields))}"
        )
    return str(fields[path])


def _env_from(source: Object, objects: Mapping[Reference, Object]) -> dict[str, str]:
    resource, field = ("secrets", "secretRef") if "secretRef" in source else ("configmaps", "configMapRef")
    reference = source[field]
    obj = objects.get((resource, reference["name"]))
    if obj is None:
        if reference.get("optional"):
            return {}
        raise LaunchError(f"{_singular(resource)} {reference['name']!r} not found (envFrom)")
    prefix = source.get("prefix", "")
    return {
        prefix + key: value.decode()
        for key, value in contents(obj).items()
        if _NAME.fullmatch(prefix + key)  # Like Kubernetes, skip keys that are not valid variable names.
    }


def _value_from(source: Object, pod: Object, objects: Mapping[Reference, Object], path: str) -> str | None:
    if "fieldRef" in source:
        return field_value(source["fieldRef"]["fieldPath"], pod)
    for field, resource in (("secretKeyRef", "secrets"), ("configMapKeyRef", "configmaps")):
        if field not in source:
            continue
        reference = source[field]
        obj = objects.get((resource, reference["name"]))
        values = contents(obj) if obj else {}
        if reference["key"] in values:
            return values[reference["key"]].decode()
        if reference.get("optional"):
            return None
        kind, name = _singular(resource), reference["name"]
        if obj is None:
            raise LaunchError(f"{kind} {name!r} not found")
        raise LaunchError(
            f"couldn't find key {reference['key']!r} in {kind} {name!r}; available keys: {sorted(values)}"
        )
    raise LaunchError(
        f"{path}.valueFrom: {', '.join(source) or 'an empty source'} is not supported on the local platform"
    )


def _singular(resource: str) -> str:
    return {"secrets": "secret", "configmaps": "configmap"}[resource]
