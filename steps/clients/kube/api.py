"""A Kubernetes API client for one namespace that returns plain dicts and raises step errors."""

import json
import os
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any, Self
from urllib.parse import urlencode

lazy from kubernetes import config
lazy from kubernetes.client.configuration import Configuration
lazy from kubernetes.client.exceptions import ApiException
lazy from kubernetes.stream import ws_client
lazy from websocket import WebSocketBadStatusException, WebSocketException

from steps.clients.kube import port_forward
from steps.clients.kube.bodies import access_review, decode_secret, delete_options, eviction, without_empty
from steps.clients.kube.connection import CONNECT_SECONDS, Connection, NoAnswer, is_eviction, read_body
from steps.clients.kube.errors import ApiError, NotFound, Unreachable, error_for_status
from steps.clients.kube.kubeconfig import Kubeconfig
from steps.clients.kube.loading import load_official_client
from steps.core import fence, polling
from steps.core.activity import working
from steps.core.errors import BadParameters, Temporary
from steps.core.own_pod import own_pod

Object = dict[str, Any]
"""A Kubernetes object in its JSON form."""

_V1, _APPS, _POLICY = "/api/v1", "/apis/apps/v1", "/apis/policy/v1"
_ARGO = "/apis/argoproj.io/v1alpha1"
_ACCESS = "/apis/authorization.k8s.io/v1"

STANDARD_RESOURCES = {
    **dict.fromkeys(
        [
            *("nodes", "namespaces", "persistentvolumes"),
            *("pods", "services", "secrets", "configmaps", "events", "persistentvolumeclaims", "serviceaccounts"),
            *("resourcequotas", "limitranges"),
        ],
        _V1,
    ),
    **dict.fromkeys(["statefulsets", "deployments", "replicasets", "daemonsets"], _APPS),
    "jobs": "/apis/batch/v1",
    "poddisruptionbudgets": _POLICY,
    "networkpolicies": "/apis/networking.k8s.io/v1",
    "rolebindings": "/apis/rbac.authorization.k8s.io/v1",
    **dict.fromkeys(["workflows", "workflowtemplates", "cronworkflows", "workflowtaskresults"], _ARGO),
    **dict.fromkeys(["eventsources", "sensors"], _ARGO),
    "selfsubjectaccessreviews": _ACCESS,
}
"""The API group of each resource that the steps use, keyed by the resource's plural name."""

CLUSTER_WIDE = ("nodes", "namespaces", "persistentvolumes", "selfsubjectaccessreviews")
PAGE = 250
"""Page size for lists that may be long."""
SMALL_PAGE = 100
"""A page of Workflows, which take about 0.2 MiB of memory each."""
_START_SECONDS = 60.0
"""Time for which a new step waits for its network. A service mesh's proxy can start after the step."""


@dataclass(frozen=True)
class ExecResult:
    exit_code: int
    stdout: str
    stderr: str


class KubeApi:
    """A thread-safe client for the objects of one namespace and for cluster-scoped objects.

    The `resource` argument of each method is a plural name from `resources`, such as ``pods``.

    Failed requests raise ``NotFound``, ``Forbidden``, ``Conflict``, ``TooManyRequests``, ``Invalid`` or ``Unreachable``
    from :mod:`steps.clients.kube.errors`. Each of these errors maps to a step exit code.
    """

    resources = STANDARD_RESOURCES

    def __init__(self, connection: Connection, namespace: str) -> None:
        self._connection = connection
        self.namespace = namespace

    @property
    def host(self) -> str:
        """The URL of the API server."""
        return self._connection.host

    def close(self) -> None:
        """Close the connections. They are also closed when the process exits."""
        self._connection.close()

    def path(self, resource: str, name: str | None = None, subresource: str | None = None) -> str:
        """Return the URL path of a resource, an object or a subresource."""
        scope = "" if resource in CLUSTER_WIDE else f"/namespaces/{self.namespace}"
        tail = "".join(f"/{part}" for part in (name, subresource) if part)
        return f"{self.resources[resource]}{scope}/{resource}{tail}"

    def get(self, resource: str, name: str) -> Object:
        """Return an object by name. Raise `NotFound` if it does not exist."""
        return self._call("GET", self.path(resource, name), f"get {resource}/{name} in namespace {self.namespace}")

    def find(self, resource: str, name: str) -> Object | None:
        """Return an object by name, or None if it does not exist."""
        try:
            return self.get(resource, name)
        except NotFound:
            return None

    def all(self, resource: str, labels: str = "", fields: str = "") -> list[Object]:
        """Return the objects that match a label selector and a field selector, sorted by name."""
        query = without_empty(labelSelector=labels, fieldSelector=fields)
        response = self._call("GET", self.path(resource), f"list {resource} in namespace {self.namespace}", query=query)
        items: list[Object] = response.get("items") or []
        return sorted(items, key=lambda item: str(item["metadata"]["name"]))

    def within(self, namespace: str) -> Self:
        """Return a client for another namespace that shares this client's connections."""
        return self if namespace == self.namespace else type(self)(self._connection, namespace)

    def everywhere(self, resource: str, fields: str = "", *, page: int = PAGE) -> list[Object]:
        """Return the objects in all namespaces that match a field selector, using pagination.

        Args:
            fields: Field selector, such as ``spec.nodeName=node-1``.
            page: Maximum number of objects per request.

        Raises:
            Unreachable: The request failed, or the continue token expired between two pages (410). The call can be
                retried.
        """
        path = f"{self.resources[resource]}/{resource}"
        query = without_empty(limit=str(page), fieldSelector=fields)
        return list(self._paged(path, f"list {resource} in all namespaces", query))

    def each(self, resource: str, labels: str = "") -> Iterator[Object]:
        """Like `all`, but unsorted and with only one page in memory. Use it for long lists of large objects."""
        query = without_empty(limit=str(SMALL_PAGE), labelSelector=labels)
        return self._paged(self.path(resource), f"list {resource} in namespace {self.namespace}", query)

    def _paged(self, path: str, action: str, query: dict[str, str]) -> Iterator[Object]:
        while True:
            response = self._call("GET", path, action, query=query)
            yield from response.get("items") or []
            if not (token := (response.get("metadata") or {}).get("continue")):
                return
            query["continue"] = str(token)

    def may(
        self, verb: str, resource: str, *, group: str = "", subresource: str = "", namespace: str = "", name: str = ""
    ) -> bool:
        """Return whether this client is authorized for an action in `namespace` (all namespaces if empty)."""
        review = access_review(
            verb=verb, resource=resource, group=group, subresource=subresource, namespace=namespace, name=name
        )
        action = f"check the permission to {verb} {resource}"
        response = self._call("POST", self.path("selfsubjectaccessreviews"), action, body=review)
        return bool((response.get("status") or {}).get("allowed"))

    def create(self, resource: str, obj: Object, *, dry_run: bool = False, strict: bool = False) -> Object:
        """Create an object in this client's namespace and return it. Raise `Conflict` if the name is taken.

        Args:
            strict: Raise `Invalid` for an unknown field, which the API server would otherwise drop.
        """
        name = obj["metadata"].get("name") or obj["metadata"].get("generateName")
        action = f"create {resource}/{name} in namespace {self.namespace}"
        query = without_empty(dryRun="All" if dry_run else "", fieldValidation="Strict" if strict else "")
        return self._call("POST", self.path(resource), action, query=query or None, body=obj)

    def patch(
        self,
        resource: str,
        name: str,
        patch: Mapping[str, Any],
        *,
        subresource: str | None = None,
        resource_version: str | None = None,
        dry_run: bool = False,
    ) -> Object:
        """Apply a JSON merge patch and return the updated object. None removes a key, and a list replaces the old list.

        Args:
            subresource: Subresource to patch, such as ``status``.
            resource_version: If set, raise `Conflict` unless the object still has this resourceVersion.
            dry_run: Have the API server validate and admit the change without storing it.
        """
        body = dict(patch)
        if resource_version:
            body["metadata"] = {**body.get("metadata", {}), "resourceVersion": resource_version}
        return self._call(
            "PATCH",
            self.path(resource, name, subresource),
            f"patch {resource}/{name} in namespace {self.namespace}",
            query={"dryRun": "All"} if dry_run else None,
            body=body,
            content_type="application/merge-patch+json",
        )

    def label(self, resource: str, name: str, labels: Mapping[str, str | None]) -> Object:
        """Set labels and return the updated object. A value of None removes the label."""
        return self.patch(resource, name, {"metadata": {"labels": dict(labels)}})

    def annotate(self, resource: str, name: str, annotations: Mapping[str, str | None]) -> Object:
        """Set annotations and return the updated object. A value of None removes the annotation."""
        return self.patch(resource, name, {"metadata": {"annotations": dict(annotations)}})

    def delete(
        self,
        resource: str,
        name: str,
        *,
        grace_seconds: int | None = None,
        uid: str | None = None,
        orphan: bool = False,
        resource_version: str | None = None,
    ) -> None:
        """Delete an object without waiting for it to disappear.

        Args:
            grace_seconds: Grace period, as in ``kubectl delete --grace-period``. None uses the object's default.
            uid: If set, raise `Conflict` instead of deleting an object that has the same name but a different UID.
            orphan: Keep the object's dependents, as in ``kubectl delete --cascade=orphan``.
            resource_version: If set, raise `Conflict` unless the object still has this resourceVersion.
        """
        propagation = "Orphan" if orphan else None
        options = delete_options(grace_seconds, propagation, uid=uid, resourceVersion=resource_version)
        action = f"delete {resource}/{name} in namespace {self.namespace}"
        self._call("DELETE", self.path(resource, name), action, body=options)

    def evict(self, pod: str, *, uid: str | None = None) -> None:
        """Request a pod's eviction. Raise `TooManyRequests` if a PodDisruptionBudget blocks it."""
        action = f"evict pod {pod} in namespace {self.namespace}"
        self._call("POST", self.path("pods", pod, "eviction"), action, body=eviction(self.namespace, pod, uid))

    def execute(
        self, pod: str, container: str, command: Sequence[str], *, timeout: float = 60.0, stdin: str = ""
    ) -> ExecResult:
        """Run a command in a container and return its exit code and output.

        Args:
            command: Program and arguments. No shell is involved unless the command starts one.
            timeout: Seconds after which the connection is closed. The command itself may keep running.
            stdin: Standard input. The command must not wait for EOF, because some API servers cannot close the stream.

        Raises:
            Temporary: The command timed out, or its container stopped while it was running.
        """
        query = [("command", argument) for argument in command]
        query += [("container", container), ("stdout", "true"), ("stderr", "true")]
        query += [("stdin", "true")] if stdin else []
        url = f"{self._connection.host}{self.path('pods', pod, 'exec')}?{urlencode(query)}"
        action = f"exec {command[0]!r} in container {container} of pod {pod}"
        fence.before_request()
        if self._connection.impersonation:  # WSClient would drop the headers, and act with the user's own rights.
            raise BadParameters(f"Cannot {action}: exec does not support `as` in a kubeconfig. Use another context.")
        try:
            websocket: Any = ws_client  # The official Kubernetes client has no type hints for this module.
            url = websocket.get_websocket_url(url)
            stream = websocket.WSClient(self._connection.settings, url, self._connection.headers(), capture_all=False)
        except ApiException as error:
            raise error_for_status(error.status, error.body, action) from error
        except Exception as error:  # websocket-client's errors have no common base class other than Exception.
            status = getattr(error, "status_code", None)
            body = getattr(error, "resp_body", None)
            if status:
                raise error_for_status(int(status), body, action) from error
            raise Unreachable(f"Cannot {action}: the connection failed: {error}") from error
        try:
            if stdin:
                stream.write_stdin(stdin)
            with working():
                stream.run_forever(timeout=timeout)
            if stream.is_open():
                raise Temporary(
                    f"{action} timed out after {timeout:.0f} s. The command was not stopped and may still be running."
                )
            out, err = stream.read_stdout(timeout=0), stream.read_stderr(timeout=0)
            try:
                return ExecResult(int(stream.returncode), out or "", err or "")
            except (TypeError, KeyError, IndexError, ValueError) as error:
                raise Temporary(
                    f"{action} ended without an exit code. The container stopped or does not have this command."
                ) from error
        finally:
            stream.close()
            stream.sock.shutdown()  # close() leaves the socket open if the peer closed it first.

    def open_port_forward(self, pod: str, port: int) -> Any:
        """Return a WebSocket to a port of a pod. See :mod:`steps.clients.kube.port_forward`."""
        url = f"{self.host}{self.path('pods', pod, 'portforward')}?ports={port}"
        action = f"get and create pods/portforward for pod {pod} in namespace {self.namespace}"
        try:
            return self._connection.open_websocket(url, port_forward.PROTOCOL, CONNECT_SECONDS)
        except WebSocketBadStatusException as error:
            raise error_for_status(error.status_code, error.resp_body, action) from error
        except (WebSocketException, OSError) as error:
            raise Unreachable(f"Cannot forward a port to pod {pod} through {self.host}: {error}") from error

    def log(self, pod: str, container: str, *, lines: int, previous: bool = False, limit_bytes: int = 0) -> str:
        """Return the last lines of a container's log. If `previous` is true, read the log from before its last restart.

        Args:
            limit_bytes: If set, the result is cut off after this many bytes.
        """
        query = {"container": container, "tailLines": str(lines), **({"previous": "true"} if previous else {})}
        query |= {"limitBytes": str(limit_bytes)} if limit_bytes else {}
        action = f"read the log of container {container} in pod {pod}"
        return self._answer("GET", self.path("pods", pod, "log"), action, query=query).decode(errors="replace")

    def secret(self, name: str) -> dict[str, str]:
        """Return the decoded values of a Secret. Never log them."""
        return decode_secret(self.get("secrets", name))

    def service_address(self, name: str) -> str:
        """Return the cluster IP of a Service."""
        return str(self.get("services", name)["spec"]["clusterIP"])

    def _call(self, method: str, path: str, action: str, **request: Any) -> Object:
        parsed: Object = json.loads(self._answer(method, path, action, **request))
        return parsed

    def _answer(self, method: str, path: str, action: str, **request: Any) -> bytes:
        """Return the body of a successful response. `request` has the options of `Connection.request`."""
        with working():
            return self._read(self._open(method, path, action, **request), action)

    def _open(self, method: str, path: str, action: str, **request: Any) -> Any:
        """Return a successful response with its body unread."""
        try:
            response = self._connection.request(method, path, **request)
        except NoAnswer as error:
            raise self._no_answer(error, action, is_partial=False) from error
        if not 200 <= response.status <= 299:
            raise self._rejection(response.status, self._read(response, action), method, path, action)
        return response

    def _read(self, response: Any, action: str) -> bytes:
        try:
            return read_body(response)
        except NoAnswer as error:
            raise self._no_answer(error, action, is_partial=True) from error

    def _no_answer(self, error: NoAnswer, action: str, *, is_partial: bool) -> Unreachable:
        """Return the error for a missing or partial response. The command line overrides the advice."""
        return Unreachable(
            f"Cannot {action}: the API server at {self._connection.host} is not responding: {error}. Check that "
            "it is running and that KUBECONFIG points to the right cluster."
        )

    def _rejection(self, status: int, body: bytes, method: str, path: str, action: str) -> ApiError:
        """Return the error for an unsuccessful response. The command line overrides the advice."""
        return error_for_status(status, body, action, is_throttled=not is_eviction(path))


def open_connection() -> Connection:
    """Return a connection that uses KUBECONFIG if that is set, and otherwise the pod's service account.

    Raises:
        BadParameters: Neither is available, or the kubeconfig is invalid.
    """
    load_official_client()
    loader: Any = config  # The official Kubernetes client has no type hints for this module.
    path = os.environ.get("KUBECONFIG")
    try:
        if path:
            connection = Kubeconfig(path).connect()
        else:
            settings = Configuration()
            loader.load_incluster_config(client_configuration=settings)
            connection = Connection(settings)
    except config.ConfigException as error:
        raise BadParameters(
            f"Cannot connect to Kubernetes: KUBECONFIG is not set and this is not running in a pod: {error}. Set "
            "KUBECONFIG to a kubeconfig file."
        ) from error
    except ValueError as error:
        cause = f"KUBECONFIG={path} is not usable: {error}" if path else error
        raise BadParameters(f"Cannot connect to Kubernetes: {cause}. Correct that setting.") from error
    if own_pod():
        connection.connect_until = _end_of_start()
    return connection


@cache
def _end_of_start() -> float:
    return polling.now() + _START_SECONDS


def own_namespace() -> str:
    """Return the namespace of the kubeconfig's context if KUBECONFIG is set, and otherwise that of the pod.

    Raises:
        BadParameters: Neither is available.
    """
    try:
        if path := os.environ.get("KUBECONFIG"):
            return Kubeconfig(path).namespace or "default"
        return Path("/var/run/secrets/kubernetes.io/serviceaccount/namespace").read_text().strip()
    except (ValueError, OSError) as error:
        raise BadParameters("This process runs in no pod, and KUBECONFIG names no usable file.") from error
