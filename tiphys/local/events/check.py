"""Validation of EventSources and Sensors. Every field that the gateway does not support is reported by path."""

from typing import Any

from eventsources.nulls import GITHUB_PARAMETERS, WEBHOOK_PARAMETERS, nullable_parameters
from sensors.expiry import IS_EXPIRED, KIND_IF_IN_TIME
from tiphys.local.events.calendar import CalendarError, parse
from tiphys.local.events.delivery import UNITS, Backoff
from tiphys.local.events.paths import PathError, split_path

_WEBHOOK = {"endpoint", "method", "port", "authSecret", "maxPayloadSize", "metadata", "url"}
_GITHUB = {"webhook", "webhookSecret", "contentType", "events", "repositories", "organizations", "active", "metadata"}
_CALENDAR = {"schedule", "interval", "timezone", "exclusionDates", "persistence", "metadata"}
_TRIGGER_SOURCE = {"dependencyName", "dataKey", "useRawData", "value", "contextTemplate"}
_K8S = {"operation", "source", "parameters"}

MEANINGLESS = {
    "EventSource": {"service", "template", "replicas", "eventBusName"},
    "Sensor": {"template", "replicas", "eventBusName", "revisionHistoryLimit", "loggingFields"},
}
"""Spec fields that configure the pods that Argo Events would run.

The gateway ignores these fields, except for a Sensor's environment variables.
"""


def check(manifest: dict[str, Any]) -> list[str]:
    """Return an error message, prefixed with the field path, for each invalid or unsupported field in a manifest.

    For kinds other than EventSource and Sensor, the list is empty.
    """
    spec = manifest.get("spec") or {}
    try:
        match manifest.get("kind"):
            case "EventSource":
                return _event_source(spec)
            case "Sensor":
                return _sensor(spec)
    except (AttributeError, TypeError) as error:
        return [f"spec: a field has a different type than Argo Events expects: {error}"]
    return []


def environment(spec: dict[str, Any]) -> list[dict[str, Any]]:
    """Return the environment variables of a Sensor's pod, which its scripts can read."""
    return ((spec.get("template") or {}).get("container") or {}).get("env") or []


def alternatives(trigger: dict[str, Any]) -> list[str]:
    """Return the names of the dependencies of which each one fires a trigger."""
    return [name.strip() for name in str((trigger.get("template") or {}).get("conditions")).split("||")]


def _missing(path: str, values: dict[str, Any], needed: tuple[str, ...]) -> list[str]:
    return [f"{path}.{name}: missing; expected a string" for name in needed if not isinstance(values.get(name), str)]


def _unknown(path: str, values: dict[str, Any], supported: set[str]) -> list[str]:
    return [f"{path}.{name}: not supported by the local gateway" for name in sorted(set(values) - supported)]


def _event_filter(path: str, event_filter: object, field: str) -> list[str]:
    is_supported = event_filter is None or nullable_parameters(event_filter, field) is not None
    return [] if is_supported else [f"{path}: the local gateway supports only the filter that Tiphys sets"]


def _event_source(spec: dict[str, Any]) -> list[str]:
    errors = _unknown("spec", spec, {"webhook", "calendar", "github", "resource"} | MEANINGLESS["EventSource"])
    for name, watch in (spec.get("resource") or {}).items():
        errors += _watch(f"spec.resource.{name}", watch)
    for name, calendar in (spec.get("calendar") or {}).items():
        errors += _calendar(f"spec.calendar.{name}", calendar)
    for name, webhook in (spec.get("webhook") or {}).items():
        path = f"spec.webhook.{name}"
        errors += _unknown(path, webhook, _WEBHOOK | {"filter"}) + _listener(path, webhook)
        errors += _event_filter(f"{path}.filter", webhook.get("filter"), WEBHOOK_PARAMETERS)
        errors += _secret(
            f"{path}.authSecret", webhook.get("authSecret"), "a token is required to authenticate callers"
        )
    for name, github in (spec.get("github") or {}).items():
        path, webhook = f"spec.github.{name}", github.get("webhook") or {}
        errors += _unknown(path, github, _GITHUB | {"filter"})
        errors += _event_filter(f"{path}.filter", github.get("filter"), GITHUB_PARAMETERS)
        errors += _unknown(f"{path}.webhook", webhook, _WEBHOOK - {"authSecret"})
        errors += _listener(f"{path}.webhook", webhook)
        errors += _secret(
            f"{path}.webhookSecret", github.get("webhookSecret"), "a secret is required to verify signatures"
        )
    return errors


def _watch(path: str, watch: dict[str, Any]) -> list[str]:
    errors = _unknown(path, watch, {"namespace", "group", "version", "resource", "eventTypes", "filter"})
    if (watch.get("group") or "", watch.get("version"), watch.get("resource")) != ("", "v1", "pods"):
        errors.append(f"{path}.resource: {watch.get('resource')!r}; only pods of version v1 are supported")
    if not watch.get("eventTypes") or not set(watch["eventTypes"]) <= {"ADD", "UPDATE", "DELETE"}:
        errors.append(f"{path}.eventTypes: {watch.get('eventTypes')!r}; expected a list of ADD, UPDATE or DELETE")
    errors += _unknown(f"{path}.filter", watch.get("filter") or {}, {"labels"})
    for index, label in enumerate((watch.get("filter") or {}).get("labels") or []):
        errors += _missing(f"{path}.filter.labels[{index}]", label, ("key", "value"))
        if (label.get("operation") or "=") not in ("=", "==", "!=", "exists"):
            errors.append(f"{path}.filter.labels[{index}].operation: only =, ==, != and exists are supported")
    return errors


def _listener(path: str, webhook: dict[str, Any]) -> list[str]:
    errors = []
    if webhook.get("method") != "POST":
        errors.append(f"{path}.method: {webhook.get('method')!r}; only POST is supported")
    endpoint = str(webhook.get("endpoint") or "")
    if not endpoint.startswith("/") or endpoint == "/health":
        errors.append(f"{path}.endpoint: {endpoint!r}; expected a path other than /health, such as /failover-drill")
    if not str(webhook.get("port", "")).isdigit():
        errors.append(f"{path}.port: {webhook.get('port')!r}; expected a port number as a string")
    if not str(webhook.get("maxPayloadSize", "1")).isdigit():
        errors.append(f"{path}.maxPayloadSize: {webhook['maxPayloadSize']!r}; expected a number of bytes")
    return errors


def _secret(path: str, secret: dict[str, Any] | None, hint: str) -> list[str]:
    if not secret:
        return [f"{path}: missing; {hint}"]
    return [] if secret.get("name") and secret.get("key") else [f"{path}: expected the name and the key of a Secret"]


def _calendar(path: str, calendar: dict[str, Any]) -> list[str]:
    errors = _unknown(path, calendar, _CALENDAR)
    persistence = calendar.get("persistence") or {}
    for part, supported in (("catchup", {"enabled", "maxDuration"}), ("configMap", {"name", "createIfNotExist"})):
        errors += _unknown(f"{path}.persistence.{part}", persistence.get(part) or {}, supported)
    errors += _unknown(f"{path}.persistence", persistence, {"catchup", "configMap"})
    try:
        parse(calendar)
    except CalendarError as error:
        errors.append(f"{path}.{error}")
    return errors


def _sensor(spec: dict[str, Any]) -> list[str]:
    errors = _unknown("spec", spec, {"dependencies", "triggers"} | MEANINGLESS["Sensor"])
    errors += [f"spec.{name}: missing; expected a list" for name in ("dependencies", "triggers") if name not in spec]
    for index, variable in enumerate(environment(spec)):
        errors += _unknown(f"spec.template.container.env[{index}]", variable, {"name", "value"})
    names = set()
    for index, dependency in enumerate(spec.get("dependencies") or []):
        path = f"spec.dependencies[{index}]"
        supported = {"name", "eventSourceName", "eventName", "transform", "filters", "filtersLogicalOperator"}
        errors += _unknown(path, dependency, supported)
        errors += _missing(path, dependency, ("name", "eventSourceName", "eventName"))
        errors += _unknown(f"{path}.transform", dependency.get("transform") or {}, {"script"})
        errors += _unknown(f"{path}.filters", dependency.get("filters") or {}, {"script"})
        if dependency.get("name") in names:
            errors.append(f"{path}.name: duplicate dependency name {dependency['name']!r}")
        names.add(dependency.get("name"))
    for index, trigger in enumerate(spec.get("triggers") or []):
        errors += _trigger(f"spec.triggers[{index}]", trigger, names)
    return errors


def _trigger(path: str, trigger: dict[str, Any], dependencies: set[str]) -> list[str]:
    errors = _unknown(
        path, trigger, {"template", "retryStrategy", "atLeastOnce", "rateLimit", "dlqTrigger", "parameters"}
    )
    errors += _parameters(path, trigger)
    errors += _retries(f"{path}.retryStrategy", trigger.get("retryStrategy"))
    errors += _rate(f"{path}.rateLimit", trigger.get("rateLimit"))
    template = trigger.get("template") or {}
    k8s = template.get("k8s") or {}
    operation = "patch" if k8s.get("operation") == "patch" else "create"
    is_config_map = operation == "patch" or ((k8s.get("source") or {}).get("resource") or {}).get("kind") == "ConfigMap"
    errors += _template(f"{path}.template", template, "ConfigMap" if is_config_map else "Workflow", operation)
    if not dependencies.issuperset(alternatives(trigger)):
        errors.append(f"{path}.template.conditions: {template.get('conditions')!r}; expected dependencies joined by ||")
    dlq_trigger, path = trigger.get("dlqTrigger"), f"{path}.dlqTrigger"
    if dlq_trigger is None:
        return errors
    errors += _unknown(path, dlq_trigger, {"template", "retryStrategy", "atLeastOnce", "parameters"})
    errors += _parameters(path, dlq_trigger)
    if not (trigger.get("atLeastOnce") and dlq_trigger.get("atLeastOnce")):
        errors.append(f"{path}: Argo Events requires atLeastOnce: true on both the trigger and its dlqTrigger")
    errors += _retries(f"{path}.retryStrategy", dlq_trigger.get("retryStrategy"))
    return errors + _template(f"{path}.template", dlq_trigger.get("template") or {}, "ConfigMap")


def _retries(path: str, spec: dict[str, Any] | None) -> list[str]:
    if spec is None:
        return []
    errors = _unknown(path, spec, {"steps", "duration", "factor", "jitter"})
    try:
        Backoff.of(spec)
    except (ValueError, TypeError, CalendarError) as error:
        errors.append(f"{path}: {error}")
    return errors


def _rate(path: str, spec: dict[str, Any] | None) -> list[str]:
    if spec is None:
        return []
    errors = _unknown(path, spec, {"unit", "requestsPerUnit"})
    if (spec.get("unit") or "") not in UNITS:
        # Reject an unknown unit, which Argo Events would silently treat as `Second`.
        errors.append(f"{path}.unit: {spec['unit']!r}; expected Second, Minute or Hour")
    number = spec.get("requestsPerUnit")
    if not isinstance(number, int) or isinstance(number, bool) or number < 1:
        errors.append(f"{path}.requestsPerUnit: {number!r}; must be at least 1, because Argo Events divides by it")
    return errors


def _template(path: str, template: dict[str, Any], kind: str, operation: str = "create") -> list[str]:
    errors = _unknown(path, template, {"name", "conditions", "k8s"}) + _missing(path, template, ("name",))
    k8s, path = template.get("k8s") or {}, f"{path}.k8s"
    errors += _unknown(path, k8s, _K8S)
    if k8s.get("operation", "create") != operation:
        errors.append(f"{path}.operation: {k8s['operation']!r}; only create is supported")
    resource = (k8s.get("source") or {}).get("resource") or {}
    errors += _unknown(f"{path}.source", k8s.get("source") or {}, {"resource"})
    if resource.get("kind") != kind:
        errors.append(f"{path}.source.resource.kind: {resource.get('kind')!r}; only {kind} is supported here")
    elif kind == "Workflow" and not ((resource.get("spec") or {}).get("workflowTemplateRef") or {}).get("name"):
        errors.append(f"{path}.source.resource: the Workflow must set spec.workflowTemplateRef.name")
    metadata = resource.get("metadata") or {}
    if not (metadata.get("name") or metadata.get("generateName")):
        errors.append(f"{path}.source.resource.metadata: name or generateName is required")
    return errors + _parameters(path, k8s)


def _parameters(path: str, owner: dict[str, Any]) -> list[str]:
    errors = []
    for index, parameter in enumerate(owner.get("parameters") or []):
        errors += _parameter(f"{path}.parameters[{index}]", parameter)
    return errors


def _parameter(path: str, parameter: dict[str, Any]) -> list[str]:
    errors = _unknown(path, parameter, {"src", "dest", "operation"})
    source = parameter.get("src") or {}
    errors += _unknown(f"{path}.src", source, _TRIGGER_SOURCE)
    if source.get("contextTemplate") not in (None, KIND_IF_IN_TIME, IS_EXPIRED):
        errors.append(f"{path}.src.contextTemplate: the local gateway supports only the templates that Tiphys sets")
    if not source.keys() & {"dataKey", "value", "contextTemplate"}:
        errors.append(f"{path}.src: dataKey or value is required; passing the whole event is not supported")
    if parameter.get("operation", "overwrite") not in ("", "append", "prepend", "overwrite"):
        errors.append(f"{path}.operation: {parameter['operation']!r}; expected append, prepend or overwrite")
    for name, key in (("dest", parameter.get("dest")), ("src.dataKey", source.get("dataKey", "x"))):
        try:
            split_path(str(key or ""))
        except PathError as error:
            errors.append(f"{path}.{name}: {error}")
    return errors
