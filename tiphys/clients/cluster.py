"""A client for one namespace of the cluster in the kubeconfig.

It uses the official Kubernetes client for TLS and connection pooling. It avoids the client's generated models,
which drop unknown fields.
"""

from __future__ import annotations

import json
import os
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from steps.clients.kube import port_forward
from steps.clients.kube.api import Object
from steps.clients.kube.bodies import decode_secret, parse_status, without_empty
from steps.clients.kube.config_maps import BinaryKeys, config_map_data
from steps.clients.kube.connection import READ_SECONDS, NoAnswer, read_body
from steps.clients.kube.kubeconfig import Kubeconfig, kubeconfig_files
from steps.clients.kube.metadata import Meta
from steps.cluster.model.client import RESOURCES, Kube
from steps.cluster.model.labels import INTERNAL_LABEL
from steps.cluster.model.people import SUBMITTED_BY
from steps.core.documents import lookup
from tiphys.errors import Busy, Conflict, Denied, Forbidden, NotFound, ToolError, Unreachable
from tiphys.local.process.settings import NAMESPACE, Settings
from tiphys.suggest import nearest

ARGO = "/apis/argoproj.io/v1alpha1"
MYSQL = "/apis/mysql.oracle.com/v2"
_DEFAULT_KUBECONFIG = "~/.kube/config"
_RESOURCE_PATH = re.compile(
    r"/(api|apis/(?P<group>[^/]+))/[^/]+(/namespaces/(?P<namespace>[^/]+))?"
    r"/(?P<resource>[^/]+)(/(?P<name>[^/]+)(?P<subresource>/[^/]+)?)?"
)
_DENIAL = re.compile(r"ValidatingAdmissionPolicy 'tiphys-delegation-.*? denied request: (.*)", re.DOTALL)
"""The API server's Status has no field for the policy or its message."""
FROM_ENVIRONMENT = "it is set by $KUBECONFIG; run `unset KUBECONFIG` to use the local platform"


@dataclass(frozen=True)
class Address:
    """The selected cluster and namespace.

    Attributes:
        kubeconfig: Kubeconfig file, or a list of them as in KUBECONFIG, or None for the user's default.
        platform: Settings of the local platform, or None for any other cluster.
        namespace: Namespace of Tiphys, or None for the namespace of the kubeconfig's current context.
        by_environment: Whether the file was selected by the KUBECONFIG variable.
        context: The context to use instead of the current one.
    """

    kubeconfig: Path | None
    platform: Settings | None
    namespace: str | None
    by_environment: bool = False
    context: str | None = None

    @property
    def files(self) -> str:
        """The kubeconfig files, in the syntax of KUBECONFIG."""
        return str(self.kubeconfig or _DEFAULT_KUBECONFIG)

    def context_and_namespace(self) -> tuple[str, str]:
        """Read the context's name and the selected namespace, without logging in."""
        merged = Kubeconfig(self.files, self.context)
        return merged.context, safe(self.namespace or merged.namespace or NAMESPACE, "namespace")


def address(kubeconfig: str | None, namespace: str | None, context: str | None = None) -> Address:
    """Select the cluster to use.

    The order of precedence is `kubeconfig`, the KUBECONFIG variable, the local platform, and the default kubeconfig.
    With `context`, the local platform is skipped.

    The `--home` option works by overwriting KUBECONFIG before this function is called.
    """
    settings = Settings.load()
    selected = kubeconfig or os.environ.get("KUBECONFIG") or None
    if selected is None and context is None and settings.kubeconfig.exists():
        selected = str(settings.kubeconfig)
    path = _absolute(selected) if selected else None
    local = path is not None and path.resolve() == settings.kubeconfig.resolve()
    by_environment = not kubeconfig and not local
    return Address(path, settings if local else None, namespace, by_environment, context)


def _absolute(paths: str) -> Path:
    """Make each entry of a list of files absolute, and drop the empty ones unless there is no other."""
    return Path(os.pathsep.join(map(str, kubeconfig_files(paths))) or paths)


def safe(name: str, noun: str = "run or template") -> str:
    """Return `name` if it is safe to use in a URL path.

    Raises:
        ToolError: The name is unsafe or empty. An empty name, as from an unset shell variable, would select all objects
            of a kind.
    """
    if not name or name in (".", "..") or set(name) & set("/?#%") or not name.isprintable() or " " in name:
        raise ToolError(f"{name!r} is not a valid {noun} name{'' if name else '; is a shell variable unset?'}")
    return name


def path_to(resource: str, namespace: str, name: str = "") -> str:
    """Return the URL path of a namespaced object, or of its collection if `name` is empty."""
    root = MYSQL if resource == "innodbclusters" else RESOURCES.get(resource, ARGO)
    return f"{root}/namespaces/{namespace}/{resource}" + (f"/{name}" if name else "")


def is_internal(template: Object) -> bool:
    """Return whether a template is used only by the Tiphys schedules."""
    return Meta(template).labels.get(INTERNAL_LABEL) == "true"


class Cluster:
    """A client for one namespace. Its methods raise :class:`ToolError` or a subclass."""

    def __init__(self, where: Address):
        """Load the kubeconfig without contacting the cluster."""
        from yaml import YAMLError

        self.where = where
        file = str(where.kubeconfig) if where.kubeconfig else None
        hint = "start a platform with `tiphys up`, or use --kubeconfig"
        if where.by_environment and file:
            hint = f"{FROM_ENVIRONMENT}, or use --kubeconfig or --home"
        path = where.files
        if not any(each.exists() for each in kubeconfig_files(path)):
            raise ToolError(f"there is no kubeconfig{f' {file}' if file else ''}; {hint}")
        try:
            self._connection = Kubeconfig(path, where.context).connect()
            _, self.namespace = where.context_and_namespace()
        except (OSError, ValueError) as error:
            raise ToolError(f"the kubeconfig {path} cannot be read: {str(error).rstrip('.')}; {hint}") from error
        except (YAMLError, TypeError, AttributeError, KeyError) as error:
            # These errors occur if the file has another structure.
            raise ToolError(f"{path} is not a valid kubeconfig; {hint}") from error

    @property
    def host(self) -> str:
        return self._connection.host

    def step_client(self) -> Kube:
        """Return a client with the same connection, for code that is shared with the steps. It raises `StepError`."""
        return Kube(self._connection, self.namespace)

    def workflow(self, name: str) -> Object:
        """Return a Workflow. If it does not exist, the NotFound error lists the newest runs."""
        try:
            return self.get("workflows", safe(name, "run"))
        except NotFound as error:
            try:
                runs = self.list("workflows")
            except Forbidden:
                raise NotFound(
                    f"no run {name} in namespace {self.namespace}, and you do not have permission to list runs"
                ) from error
            recent = sorted(runs, key=lambda run: str(run["metadata"].get("creationTimestamp")))
            names = [run["metadata"]["name"] for run in recent[-5:]]
            hint = f"the newest are: {', '.join(names)}" if names else "it has no runs yet; see `tiphys submit --help`"
            raise NotFound(f"no run {name} in namespace {self.namespace}; {hint}") from error

    def template(self, name: str) -> Object:
        try:
            return self.get("workflowtemplates", safe(name, "template"))
        except NotFound as error:
            templates = [template for template in self.list("workflowtemplates") if not is_internal(template)]
            names = sorted(template["metadata"]["name"] for template in templates)
            if not names:
                raise NotFound(
                    f"Tiphys is not installed in namespace {self.namespace}; select its namespace with -n, or run "
                    "`tiphys install`"
                ) from error
            suggestion = nearest(name, names)
            hint = f"did you mean {suggestion}?" if suggestion else f"it has: {', '.join(names)}"
            raise NotFound(f"namespace {self.namespace} has no runbook {name}; {hint}") from error

    def schedule(self, name: str) -> Object:
        return self.get("cronworkflows", safe(name, "schedule"))

    def signature(self, annotation: str) -> dict[str, str]:
        """Return an annotation with the user's name, or nothing if the API server cannot say who the user is."""
        review = {"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"}
        try:
            answer = self.call("POST", "/apis/authentication.k8s.io/v1/selfsubjectreviews", review)
        except (NotFound, Forbidden, Busy):
            return {}
        name = lookup(answer, "status", "userInfo", "username")
        return {annotation: name} if name else {}

    def create_workflow(self, workflow: Object, dry_run: bool = False) -> Object:
        """Create a Workflow in the user's name. With `dry_run`, the API server only validates it."""
        if signature := self.signature(SUBMITTED_BY):
            annotations = Meta(workflow).annotations | signature
            workflow = workflow | {"metadata": workflow["metadata"] | {"annotations": annotations}}
        return self.call("POST", self.argo("workflows"), workflow, query={"dryRun": "All"} if dry_run else None)

    def patch_workflow(self, name: str, patch: Object) -> Object:
        """Apply a JSON merge patch to a Workflow."""
        path = f"{self.argo('workflows')}/{safe(name, 'run')}"
        return self.call("PATCH", path, patch, content_type="application/merge-patch+json")

    def get(self, resource: str, name: str) -> Object:
        return self.call("GET", path_to(resource, self.namespace, name))

    def list(self, resource: str, labels: str = "") -> list[Object]:
        """List the objects of a resource, optionally filtered by a label selector."""
        path = path_to(resource, self.namespace)
        items: list[Object] = self.call("GET", path, query=without_empty(labelSelector=labels))["items"]
        return items

    def secret(self, name: str) -> dict[str, str]:
        """Return a Secret's decoded values."""
        return decode_secret(self.get("secrets", name))

    def config_map(self, name: str) -> dict[str, str]:
        try:
            return config_map_data(self.get("configmaps", name))
        except BinaryKeys as error:
            raise ToolError(str(error)) from error

    def pod_log(self, pod: str, *, follow: bool = False, tail: int | None = None) -> Iterator[str]:
        """Yield the log lines of a pod's main container. With `follow`, continue until the container exits."""
        query = {"container": "main", **({"follow": "true"} if follow else {})}
        if tail is not None:
            query["tailLines"] = str(tail)
        path = path_to("pods", self.namespace, f"{pod}/log")
        response = self._request("GET", path, query=query, seconds=None if follow else READ_SECONDS)
        rest = b""
        try:
            for chunk in response.stream(16 * 1024, decode_content=True):
                *lines, rest = (rest + chunk).split(b"\n")
                yield from (line.decode(errors="replace") for line in lines)
        finally:
            response.release_conn()
        if rest:
            yield rest.decode(errors="replace")

    def open_port_forward(self, pod: str, port: int) -> Any:
        """Return a WebSocket to a port of a pod. See `steps.clients.kube.port_forward`."""
        from websocket import WebSocketBadStatusException, WebSocketException

        path = path_to("pods", self.namespace, f"{safe(pod, 'pod')}/portforward")
        try:
            return self._connection.open_websocket(f"{self.host}{path}?ports={port}", port_forward.PROTOCOL)
        except WebSocketBadStatusException as error:
            if error.status_code == 403:
                raise Forbidden(
                    f"not allowed (403) to forward a port to pod {pod}; ask for the verbs get and create on "
                    f"pods/portforward in namespace {self.namespace}, or use another kubeconfig"
                ) from error
            raise _error_from_response(error.status_code, error.resp_body or b"", f"GET {path}") from error
        except (WebSocketException, OSError) as error:
            raise Unreachable(f"cannot forward a port to pod {pod} through {self.host}: {error}") from error

    def argo(self, resource: str) -> str:
        """Return the URL path of an Argo resource in this namespace."""
        return path_to(resource, self.namespace)

    def call(
        self,
        method: str,
        path: str,
        body: Object | None = None,
        *,
        query: Mapping[str, str] | None = None,
        content_type: str = "application/json",
    ) -> Object:
        """Send one request and return the parsed JSON response."""
        response = self._request(method, path, body=body, query=query, content_type=content_type)
        try:
            document: Object = json.loads(read_body(response))
        except NoAnswer as error:
            raise Unreachable(
                f"the API server at {self.host} closed the connection during its response: {error}; try again"
            ) from error
        return document

    def _request(self, method: str, path: str, **request: Any) -> Any:
        """Return a successful response with its body unread. `request` has the options of `Connection.request`."""
        try:
            raw = self._connection.request(method, path, **request)
        except NoAnswer as error:
            is_default = self.where.platform is not None or self.where.kubeconfig is None
            hint = (
                "start the platform with `tiphys up`" if is_default else f"check the kubeconfig {self.where.kubeconfig}"
            )
            if self.where.by_environment and not is_default:
                hint = f"the kubeconfig is {self.where.kubeconfig} ({FROM_ENVIRONMENT})"
            raise Unreachable(f"the API server at {self.host} does not respond ({error}); {hint}") from error
        if 200 <= raw.status <= 299:
            return raw
        raise _error_from_response(raw.status, raw.read(), f"{method} {path}")


def _needed_right(action: str) -> str:
    """Describe a request, given as "METHOD PATH", in the terms of an RBAC rule."""
    method, _, path = action.partition(" ")
    if not (request := _RESOURCE_PATH.fullmatch(path)):
        return f"`{method.lower()}` on {path}"
    verbs = {"GET": "get" if request["name"] else "list", "POST": "create", "PUT": "update"}
    group = f".{request['group']}" if request["group"] else ""
    resource = f"{request['resource']}{group}{request['subresource'] or ''}"
    name = f" named {request['name']}" if request["name"] else ""
    scope = f"in namespace {request['namespace']}" if request["namespace"] else "cluster-wide"
    return f"`{verbs.get(method, method.lower())}` on {resource}{name} {scope}"


def _error_from_response(status: int, body: bytes, action: str) -> ToolError:
    status_object = parse_status(body)
    message = str(status_object.get("message") or "")
    if status == 404:
        return NotFound(message or f"not found: {action}")
    if status == 409:
        causes = (status_object.get("details") or {}).get("causes") or []
        return Conflict(f"{message or action}; choose another name, or inspect the existing object", causes)
    if status == 401:
        return ToolError(f"the API server refused the credentials in the kubeconfig (401): {message}; renew them")
    if status == 403:
        advice = f"ask for the permission (the request needs {_needed_right(action)}), or use another kubeconfig"
        return Forbidden(f"not allowed (403): {message}; {advice}")
    if status >= 500 or status == 429:
        return Busy(f"the API server returned {status} for {action}: {message}; try again")
    if denial := _DENIAL.search(message):
        return Denied(denial[1])
    return ToolError(f"refused ({status}): {message}")
