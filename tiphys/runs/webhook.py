"""Calls a runbook's webhook, with an idempotency key that makes retries safe."""

import base64
import json
import urllib.error
import urllib.request
from contextlib import suppress
from dataclasses import dataclass

from eventsources.scopes import SCOPES
from steps.clients.kube.errors import Forbidden, NotFound
from steps.clients.loopback import is_loopback
from steps.core.polling import poll
from tiphys.clients.secret_names import token_scopes
from tiphys.clients.user import UserClient
from tiphys.errors import ToolError
from tiphys.install.shared_bus import SENSOR_ROLE, shared_name

TRY_SECONDS = 10.0
"""Seconds to keep retrying after a connection error or a status of 502 to 504."""
ANSWER_SECONDS = 15.0
_TOKEN_SECRET = "tiphys-webhook"


@dataclass(frozen=True)
class WebhookResponse:
    """The response to a webhook call, with the run's name and whether the run already existed (`duplicate`)."""

    workflow: str
    duplicate: bool


def read_token(cluster: UserClient, secret: str, scope: str | None) -> str:
    """Return the token of `scope` if it has its own, and otherwise the webhook's common token.

    It is read from the Secret `secret` in the team's namespace. The fallback is the namespace of the shared event bus.

    Raises:
        StepError: There is no token, or the user may not read it.
    """
    separated = token_scopes(cluster)
    has_default_name = secret == _TOKEN_SECRET
    if scope in separated:
        secret = f"{secret}-{scope}"
    elif set(separated) == set(SCOPES):
        raise ToolError(f"each scope has its own token; add --scope with one of {', '.join(SCOPES)}")
    with suppress(NotFound, KeyError):
        return cluster.secret(secret)["token"]
    missing = f"namespace {cluster.namespace} has no Secret {secret} with the webhook's token (key `token`)"
    try:
        events_namespace = _events_namespace(cluster)
        if events_namespace == cluster.namespace:
            raise ToolError(missing)
        name = shared_name(secret, cluster.namespace) if has_default_name else secret
        data = cluster.within(events_namespace).get("secrets", name)["data"]
        return base64.b64decode(data["token"]).decode()
    except (NotFound, KeyError) as error:
        raise ToolError(
            f"{missing}. The token is not in the namespace of the shared event bus either; ask an administrator to "
            "create the Secret"
        ) from error
    except Forbidden as error:
        raise ToolError(
            f"{missing}. If its events are on a shared bus, ask an administrator to copy the token into that Secret "
            "(docs/webhook.md#a-shared-bus)"
        ) from error


def _events_namespace(cluster: UserClient) -> str:
    """Return the namespace in which the team's Sensor runs.

    This is the namespace of the shared event bus if the team uses one, and the team's own namespace otherwise.
    """
    path = f"/apis/rbac.authorization.k8s.io/v1/namespaces/{cluster.namespace}/rolebindings/{SENSOR_ROLE}"
    with suppress(NotFound):
        for subject in cluster.call("GET", path).get("subjects") or []:
            if subject["name"] == shared_name(SENSOR_ROLE, cluster.namespace):
                return str(subject["namespace"])
    return cluster.namespace


def post(url: str, template: str, values: dict[str, str], *, token: str, key: str) -> WebhookResponse:
    """POST parameter values to a runbook's webhook.

    Args:
        url: Base URL of the webhooks, without the runbook's path.
        token: The webhook's bearer token.
        key: The Idempotency-Key. The run is named after it, so a retry cannot start a second run.

    Raises:
        ToolError: The webhook rejected the request or did not respond.
    """
    if "@" in url:
        raise ToolError("the webhook URL must not contain a user name or password; remove them from --url")
    headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json", "Idempotency-Key": key}
    target = f"{url.rstrip('/')}/{template}"
    request = urllib.request.Request(target, json.dumps(values).encode(), headers, method="POST")
    proxies = [urllib.request.ProxyHandler({})] if is_loopback(target) else []
    opener = urllib.request.build_opener(*proxies)
    for _ in poll(TRY_SECONDS, interval=0.3):
        try:
            with opener.open(request, timeout=ANSWER_SECONDS) as response:
                return _parse_response(response.read(), f"{template}-{key}")
        except urllib.error.HTTPError as error:
            cause: OSError = error
            with error:
                problem = f"the webhook rejected the request ({error.code}): {_error_message(error.read())}"
            if error.code == 401:
                problem += "; each namespace has its own token, so check that --url and -n belong together"
            if error.code == 404:
                problem += "; if the runbook cannot be started by events, use `tiphys submit`"
            if error.code not in (502, 503, 504):
                break
        except OSError as error:
            cause = error
            problem = (
                f"no response from {target}: {getattr(error, 'reason', error)}; check `tiphys status`, or set --url"
            )
    raise ToolError(problem) from cause


def _parse_response(body: bytes, expected: str) -> WebhookResponse:
    """Parse the webhook's response, using `expected` as the run name if the response has none.

    For example, Argo Events responds with only the text "success".
    """
    try:
        document = json.loads(body)
        return WebhookResponse(str(document["workflow"]), bool(document.get("duplicate")))
    except ValueError, KeyError, TypeError:
        return WebhookResponse(expected, False)


def _error_message(body: bytes) -> str:
    try:
        return str(json.loads(body)["error"])
    except ValueError, KeyError, TypeError:
        return body.decode(errors="replace").strip()[:200]
