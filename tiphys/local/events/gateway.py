"""The HTTP handler for webhooks, which authenticates and validates requests and accepts their workflows."""

import asyncio
import hmac
import json
import logging
from contextlib import suppress
from http import HTTPStatus
from typing import Any

from aiohttp import web

from eventsources.nulls import GITHUB_PARAMETERS, WEBHOOK_PARAMETERS, nullable_parameters
from eventsources.scopes import ALERTS_ROUTE
from tiphys.argo.arguments import parameter_errors
from tiphys.local.api.client import Kube
from tiphys.local.api.errors import ApiError, NotFound
from tiphys.local.events import bodies, github
from tiphys.local.events.routes import Directory, Endpoint
from tiphys.local.events.store import Store, StoreError, fingerprint
from tiphys.local.events.triggers import (
    EventIgnored,
    EventRefused,
    TriggeredWorkflow,
    trigger_letters,
    trigger_workflows,
)
from tiphys.local.events.worker import Worker

log = logging.getLogger(__name__)

BODY_SECONDS = 10.0
"""Timeout for receiving a request body."""
POLL_SECONDS = 1.0
"""Timeout for asking the API server whether a triggered Workflow's name is already in use."""


class HttpProblem(Exception):
    """An error response, with a status code, a message and additional JSON fields."""

    def __init__(self, status: int, message: str, headers: dict[str, str] | None = None, **fields: Any):
        super().__init__(message)
        self.status, self.headers = status, headers or {}
        self.fields = {"error": message, **fields}


class Gateway:
    """Serves the webhooks of the EventSources, and stores the workflows that their events trigger."""

    def __init__(self, kube: Kube, directory: Directory, store: Store, worker: Worker):
        self._kube = kube
        self._directory = directory
        self._store = store
        self._worker = worker

    async def handle(self, request: web.BaseRequest) -> web.Response:
        """Handle a request. The response is always JSON."""
        try:
            return web.json_response(await self._respond(request))
        except HttpProblem as problem:
            return web.json_response(problem.fields, status=problem.status, headers=problem.headers)
        except asyncio.CancelledError, ConnectionError:
            raise
        except Exception:
            log.exception("request-failed", extra={"path": request.path})
            message = "internal error in the gateway; see logs/gateway.log in the platform's home directory"
            return web.json_response({"error": message}, status=500)

    async def _respond(self, request: web.BaseRequest) -> dict[str, Any]:
        if request.path == "/health":
            return {"status": "ok"}
        endpoint = self._directory.endpoints.get(request.path)
        if endpoint is None:
            paths = sorted(self._directory.endpoints)
            raise HttpProblem(
                HTTPStatus.NOT_FOUND,
                f"unknown endpoint {request.path}; available endpoints: {', '.join(paths) or 'none'}",
                endpoints=paths,
            )
        if not endpoint.is_github:
            await self._authorise(request, endpoint)
        if request.method != "POST":
            message = f"method {request.method} is not allowed; POST a JSON object with the runbook's parameters"
            raise HttpProblem(HTTPStatus.METHOD_NOT_ALLOWED, message, {"Allow": "POST"})
        body = b""
        try:
            body = await self._body(request, endpoint)
            if endpoint.is_github:
                await self._check_signature(request, endpoint, body)
                event = github.event(body, request.content_type, _headers(request))
            else:
                event = {"header": _headers(request), "body": bodies.parse(body)}
        except bodies.InvalidBody as error:
            # Argo Events accepts any JSON value, such as a list.
            with suppress(ValueError, RecursionError, OverflowError):
                self._reject(endpoint, {"header": _headers(request), "body": json.loads(body)})
            raise HttpProblem(error.status, str(error)) from error
        if endpoint.metadata:
            event["metadata"] = endpoint.metadata
        try:
            return await self._accept(endpoint, event)
        except EventIgnored as ignored:
            if endpoint.is_github or endpoint.metadata.get("may-be-ignored") == "true":
                # Respond with success, because some senders routinely send events that match no filter.
                # GitHub's pings and resolved alerts are examples of routine events that match no filter.
                return {"ignored": ignored.reason}
            raise HttpProblem(HTTPStatus.BAD_REQUEST, ignored.reason) from ignored

    async def _secret(self, endpoint: Endpoint) -> bytes:
        try:
            expected = await self._directory.token(endpoint)
        except ApiError as error:
            message = f"could not read the token: {error.message}; try again"
            raise HttpProblem(HTTPStatus.SERVICE_UNAVAILABLE, message, {"Retry-After": "1"}) from error
        if expected is None:
            name, key = endpoint.secret
            raise HttpProblem(
                HTTPStatus.SERVICE_UNAVAILABLE,
                f"Secret {endpoint.namespace}/{name} has no key {key!r}; create it, then try again",
            )
        return expected

    async def _check_signature(self, request: web.BaseRequest, endpoint: Endpoint, body: bytes) -> None:
        secret = await self._secret(endpoint)
        signature = request.headers.get(github.SIGNATURE, "")
        if not github.is_signed(body, signature, secret):
            problem = "is invalid" if signature else "is missing"
            name, key = endpoint.secret
            raise HttpProblem(
                HTTPStatus.UNAUTHORIZED,
                f"{github.SIGNATURE} {problem}; set the GitHub webhook's secret to the value of key {key!r} in "
                f"Secret {name}",
            )

    async def _authorise(self, request: web.BaseRequest, endpoint: Endpoint) -> None:
        expected = await self._secret(endpoint)
        kind, _, token = request.headers.get("Authorization", "").partition(" ")
        command = "tiphys token --scope alerts" if request.path == f"/{ALERTS_ROUTE}" else "tiphys token"
        if kind != "Bearer":
            message = (
                f"missing bearer token; send the header 'Authorization: Bearer TOKEN' (run `{command}` to print it)"
            )
        elif not hmac.compare_digest(token.encode(errors="surrogateescape"), expected):
            message = f"invalid bearer token; run `{command}` to print the correct one"
        else:
            return
        raise HttpProblem(HTTPStatus.UNAUTHORIZED, message, {"WWW-Authenticate": "Bearer"})

    async def _body(self, request: web.BaseRequest, endpoint: Endpoint) -> bytes:
        coding = request.headers.get("Content-Encoding", "").lower()
        if coding not in ("", "identity"):
            raise HttpProblem(
                HTTPStatus.UNSUPPORTED_MEDIA_TYPE,
                f"Content-Encoding {coding[:40]} is not supported; send uncompressed JSON",
            )
        try:
            async with asyncio.timeout(BODY_SECONDS):
                return await bodies.read(request.content, endpoint.limit, request.content_length)
        except TimeoutError as error:
            raise HttpProblem(
                HTTPStatus.REQUEST_TIMEOUT,
                f"the body was not received within {BODY_SECONDS:.0f} s; send the request again",
            ) from error

    async def _accept(self, endpoint: Endpoint, event: dict[str, Any]) -> dict[str, Any]:
        _check_nulls(endpoint, event)
        sensors = self._directory.sensors(endpoint.namespace)
        try:
            triggered = trigger_workflows(sensors, endpoint.source, endpoint.event, event)
        except EventRefused as refusal:
            self._reject(endpoint, event)
            if isinstance(refusal, EventIgnored):
                raise
            sensor_errors = self._directory.faults(endpoint.namespace)
            if sensor_errors and "no Sensor listens" in refusal.reason:
                raise HttpProblem(
                    HTTPStatus.SERVICE_UNAVAILABLE, f"a Sensor was rejected: {sensor_errors[0]}", faults=sensor_errors
                ) from refusal
            raise HttpProblem(HTTPStatus.BAD_REQUEST, refusal.reason) from refusal
        results = [await self._start(endpoint, workflow) for workflow in triggered]
        self._worker.wake()
        return (
            {**results[0], "workflows": [result["workflow"] for result in results]} if len(results) > 1 else results[0]
        )

    def _reject(self, endpoint: Endpoint, event: dict[str, Any]) -> None:
        sensors = self._directory.sensors(endpoint.namespace)
        for letter in trigger_letters(sensors, endpoint.source, endpoint.event, event):
            self._worker.write_letter(endpoint.event, letter.workflow, letter.delivery)

    async def _start(self, endpoint: Endpoint, triggered: TriggeredWorkflow) -> dict[str, Any]:
        """Store a Workflow, or report it as a duplicate if it has already been stored or created."""
        workflow = triggered.workflow
        meta, name = workflow["metadata"], workflow["spec"]["workflowTemplateRef"]["name"]
        run_name = meta.get("name")
        try:
            template = await self._directory.template(meta["namespace"], name)
        except ApiError as error:
            raise HttpProblem(
                HTTPStatus.SERVICE_UNAVAILABLE, f"the API server is unavailable: {error.message}", {"Retry-After": "1"}
            ) from error
        if template is None:
            raise HttpProblem(
                HTTPStatus.UNPROCESSABLE_ENTITY,
                f"WorkflowTemplate {name} does not exist in namespace {meta['namespace']}; apply it first",
            )
        parameters = (workflow["spec"].get("arguments") or {}).get("parameters") or []
        if errors := parameter_errors(template, {p["name"]: p["value"] for p in parameters if "value" in p}):
            raise HttpProblem(
                HTTPStatus.UNPROCESSABLE_ENTITY, f"invalid parameters for WorkflowTemplate {name}: {'; '.join(errors)}"
            )
        existing_fingerprint = self._store.find(meta["namespace"], run_name) if run_name else None
        if (
            run_name
            and existing_fingerprint is None
            and (existing := await self._existing(meta["namespace"], run_name))
        ):
            existing_fingerprint = fingerprint(existing)
        if existing_fingerprint is None:
            try:
                accepted = await self._store.accept(workflow, triggered.dead_letter, triggered.delivery)
            except StoreError as error:
                raise HttpProblem(
                    HTTPStatus.SERVICE_UNAVAILABLE, f"{error}. Nothing was started; try again", {"Retry-After": "5"}
                ) from error
            run_name, duplicate, is_same = accepted.name, not accepted.is_new, accepted.same
        else:
            duplicate, is_same = True, existing_fingerprint == fingerprint(workflow)
        if not is_same:
            if triggered.dead_letter:
                delivery = {"retryStrategy": triggered.delivery.get("letterRetries")}
                self._worker.write_letter(endpoint.event, triggered.dead_letter, delivery)
            raise HttpProblem(
                HTTPStatus.CONFLICT,
                f"run {run_name} already exists with different parameters; use a new Idempotency-Key to start a new "
                "run",
                workflow=run_name,
            )
        log.info(
            "workflow-accepted", extra={"workflow": run_name, "trigger": triggered.trigger, "duplicate": duplicate}
        )
        return {"workflow": run_name, "namespace": meta["namespace"], "duplicate": duplicate}

    async def _existing(self, namespace: str, name: str) -> dict[str, Any] | None:
        """Return the Workflow with this name, or None if it does not exist or the API server is unavailable."""
        try:
            async with asyncio.timeout(POLL_SECONDS):
                return await self._kube.get("workflows", name, namespace)
        except NotFound:
            return None
        except (ApiError, TimeoutError) as error:
            log.warning("workflow-lookup-failed", extra={"workflow": name, "error": str(error)})
            return None


def _check_nulls(endpoint: Endpoint, event: dict[str, Any]) -> None:
    """Refuse an event that the EventSource's filter drops. As in Argo Events, it leaves no dead letter."""
    parameters = event["body"].get("client_payload") if endpoint.is_github else event["body"]
    field = GITHUB_PARAMETERS if endpoint.is_github else WEBHOOK_PARAMETERS
    nullable = nullable_parameters(endpoint.event_filter, field)
    if nullable is None or not isinstance(parameters, dict):
        return
    for name, value in parameters.items():
        if value is None and name not in nullable:
            raise HttpProblem(HTTPStatus.BAD_REQUEST, f"parameter {name[:60]!r} is null; give it a value or omit it")


def _headers(request: web.BaseRequest) -> dict[str, list[str]]:
    """Return the headers in Go's format, with canonical names and lists of values. The token is masked."""
    headers: dict[str, list[str]] = {}
    for name, value in request.headers.items():
        canonical = "-".join(part.capitalize() for part in name.split("-"))
        if canonical == "Authorization":
            value = "*** Masked Auth Secret ***"
        if canonical != "Host":
            headers.setdefault(canonical, []).append(value.encode(errors="surrogateescape").decode(errors="replace"))
    return headers
