"""The steps' Kubernetes client, with the kubeconfig of the command line and advice for a person in its errors."""

import copy
import heapq
import os
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Self

lazy from websocket import WebSocketBadStatusException, WebSocketException
lazy from yaml import YAMLError

from steps.clients.kube import port_forward
from steps.clients.kube.api import Object
from steps.clients.kube.bodies import parse_status
from steps.clients.kube.config_maps import BinaryKeys, config_map_data
from steps.clients.kube.connection import READ_SECONDS, NoAnswer
from steps.clients.kube.errors import ApiError, Conflict, Forbidden, NotFound, Unreachable
from steps.clients.kube.kubeconfig import Kubeconfig, kubeconfig_files
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.cluster.model.client import Kube
from steps.cluster.model.labels import INTERNAL_LABEL
from steps.cluster.model.people import SUBMITTED_BY
from steps.core.documents import lookup
from tiphys.errors import Busy, Denied, ToolError
from tiphys.local.process.settings import NAMESPACE, Settings
from tiphys.suggest import nearest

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


def is_internal(template: Object) -> bool:
    """Return whether a template is used only by the Tiphys schedules."""
    return Meta(template).labels.get(INTERNAL_LABEL) == "true"


class UserClient(Kube):
    """A client that acts for the user of the command line."""

    def __init__(self, where: Address):
        """Load the kubeconfig without contacting the cluster."""
        self.where = where
        file = str(where.kubeconfig) if where.kubeconfig else None
        hint = "start a platform with `tiphys up`, or use --kubeconfig"
        if where.by_environment and file:
            hint = f"{FROM_ENVIRONMENT}, or use --kubeconfig or --home"
        path = where.files
        if not any(each.exists() for each in kubeconfig_files(path)):
            raise ToolError(f"there is no kubeconfig{f' {file}' if file else ''}; {hint}")
        try:
            connection = Kubeconfig(path, where.context).connect()
            _, namespace = where.context_and_namespace()
        except (OSError, ValueError) as error:
            raise ToolError(f"the kubeconfig {path} cannot be read: {str(error).rstrip('.')}; {hint}") from error
        except (YAMLError, TypeError, AttributeError, KeyError) as error:
            # These errors occur if the file has another structure.
            raise ToolError(f"{path} is not a valid kubeconfig; {hint}") from error
        super().__init__(connection, namespace)

    def within(self, namespace: str) -> Self:
        """Return a client for another namespace that shares this connection. "" means this namespace."""
        other = copy.copy(self)
        other.namespace = namespace or self.namespace
        return other

    def workflow(self, name: str) -> Object:
        """Return a Workflow. If it does not exist, the NotFound error lists the newest runs."""
        try:
            return self.get("workflows", safe(name, "run"))
        except NotFound as error:
            try:
                recent = self.newest_workflows(5)
            except Forbidden:
                raise NotFound(
                    f"no run {name} in namespace {self.namespace}, and you do not have permission to list runs"
                ) from error
            names = [name_of(run) for run in reversed(recent)]
            hint = f"the newest are: {', '.join(names)}" if names else "it has no runs yet; see `tiphys submit --help`"
            raise NotFound(f"no run {name} in namespace {self.namespace}; {hint}") from error

    def newest_workflows(self, limit: int) -> list[Object]:
        """Return up to `limit` Workflows, newest first."""
        return heapq.nlargest(
            limit, self.each("workflows"), key=lambda run: run["metadata"].get("creationTimestamp") or ""
        )

    def template(self, name: str) -> Object:
        try:
            return self.get("workflowtemplates", safe(name, "template"))
        except NotFound as error:
            templates = [template for template in self.all("workflowtemplates") if not is_internal(template)]
            names = sorted(name_of(template) for template in templates)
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
        except NotFound, Forbidden, Busy:
            return {}
        name = lookup(answer, "status", "userInfo", "username")
        return {annotation: name} if name else {}

    def create_workflow(self, workflow: Object, dry_run: bool = False) -> Object:
        """Create a Workflow in the user's name. With `dry_run`, the API server only validates it."""
        if signature := self.signature(SUBMITTED_BY):
            annotations = Meta(workflow).annotations | signature
            workflow = workflow | {"metadata": workflow["metadata"] | {"annotations": annotations}}
        return self.create("workflows", workflow, dry_run=dry_run)

    def patch_workflow(self, name: str, patch: Object) -> Object:
        """Apply a JSON merge patch to a Workflow."""
        return self.patch("workflows", safe(name, "run"), patch)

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
        path = self.path("pods", pod, "log")
        response = self._open(
            "GET", path, f"read the log of pod {pod}", query=query, seconds=None if follow else READ_SECONDS
        )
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
        path = self.path("pods", safe(pod, "pod"), "portforward")
        try:
            return self._connection.open_websocket(f"{self.host}{path}?ports={port}", port_forward.PROTOCOL)
        except WebSocketBadStatusException as error:
            if error.status_code == 403:
                raise Forbidden(
                    f"not allowed (403) to forward a port to pod {pod}; ask for the verbs get and create on "
                    f"pods/portforward in namespace {self.namespace}, or use another kubeconfig"
                ) from error
            raise _error_for_user(error.status_code, error.resp_body or b"", "GET", path) from error
        except (WebSocketException, OSError) as error:
            raise Unreachable(f"cannot forward a port to pod {pod} through {self.host}: {error}") from error

    def call(
        self,
        method: str,
        path: str,
        body: Object | None = None,
        *,
        query: Mapping[str, str] | None = None,
        content_type: str = "application/json",
    ) -> Object:
        """Send a request for any path, and return the parsed JSON response."""
        return self._call(method, path, f"{method} {path}", body=body, query=query, content_type=content_type)

    def _no_answer(self, error: NoAnswer, action: str, *, is_partial: bool) -> Unreachable:
        if is_partial:
            return Unreachable(
                f"the API server at {self.host} closed the connection during its response: {error}; try again"
            )
        if self.where.platform is not None or self.where.kubeconfig is None:
            hint = "start the platform with `tiphys up`"
        elif self.where.by_environment:
            hint = f"the kubeconfig is {self.where.kubeconfig} ({FROM_ENVIRONMENT})"
        else:
            hint = f"check the kubeconfig {self.where.kubeconfig}"
        return Unreachable(f"the API server at {self.host} does not respond ({error}); {hint}")

    def _rejection(self, status: int, body: bytes, method: str, path: str, action: str) -> ApiError:
        return _error_for_user(status, body, method, path)


def _needed_right(method: str, path: str) -> str:
    """Describe a request in the terms of an RBAC rule."""
    if not (request := _RESOURCE_PATH.fullmatch(path)):
        return f"`{method.lower()}` on {path}"
    verbs = {"GET": "get" if request["name"] else "list", "POST": "create", "PUT": "update"}
    group = f".{request['group']}" if request["group"] else ""
    resource = f"{request['resource']}{group}{request['subresource'] or ''}"
    name = f" named {request['name']}" if request["name"] else ""
    scope = f"in namespace {request['namespace']}" if request["namespace"] else "cluster-wide"
    return f"`{verbs.get(method, method.lower())}` on {resource}{name} {scope}"


def _error_for_user(status: int, body: bytes, method: str, path: str) -> ApiError:
    action = f"{method} {path}"
    status_object = parse_status(body)
    message = str(status_object.get("message") or "")
    if status == 404:
        return NotFound(message or f"not found: {action}")
    if status == 409:
        conflict = Conflict(f"{message or action}; choose another name, or inspect the existing object")
        conflict.causes = lookup(status_object, "details", "causes") or []
        return conflict
    if status == 401:
        return ApiError(f"the API server refused the credentials in the kubeconfig (401): {message}; renew them")
    if status == 403:
        advice = f"ask for the permission (the request needs {_needed_right(method, path)}), or use another kubeconfig"
        return Forbidden(f"not allowed (403): {message}; {advice}")
    if status >= 500 or status == 429:
        return Busy(f"the API server returned {status} for {action}: {message}; try again")
    if denial := _DENIAL.search(message):
        return Denied(denial[1])
    return ApiError(f"refused ({status}): {message}")
