"""Tests of signature checks and deduplication of GitHub deliveries in a running gateway."""

import base64
import hashlib
import hmac
import json
from collections.abc import Iterator
from typing import Any
from urllib.parse import urlencode

import pytest

from eventsources import github as source
from sensors import github
from tests.help.local.apiserver import ApiServer
from tests.help.local.gateway import (
    DRILL,
    GHOST,
    Answer,
    call,
    create,
    objects,
    running_gateway,
    with_webhook_port,
    workflows,
)
from tests.help.waiting import eventually
from tests.help.workflows.github import DELIVERY, OURS, dispatch
from tiphys.local.process.settings import Settings

SECRET = "shared-with-github"


@pytest.fixture(scope="module")
def platform(api: ApiServer) -> Iterator[Settings]:
    settings = with_webhook_port(api)
    wanted = objects()
    wanted["eventsources"].append(source.build())
    wanted["sensors"].append(github.sensor([DRILL, GHOST], OURS))
    data = {"secret": base64.b64encode(SECRET.encode()).decode()}
    wanted["secrets"].append(
        {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "tiphys-github"}, "data": data}
    )
    create(settings.home, wanted)
    with running_gateway(settings):
        yield settings


def send(
    platform: Settings,
    body: Any,
    *,
    delivery: str = DELIVERY,
    kind: str = "repository_dispatch",
    secret: str = SECRET,
    is_form: bool = False,
    headers: dict[str, str] | None = None,
) -> Answer:
    """Send a delivery as GitHub does."""
    raw = json.dumps(body).encode()
    if is_form:
        raw = urlencode({"payload": raw}).encode()
    sent = {
        "Content-Type": "application/x-www-form-urlencoded" if is_form else "application/json",
        "X-GitHub-Event": kind,
        "X-GitHub-Delivery": delivery,
        "X-Hub-Signature-256": "sha256=" + hmac.new(secret.encode(), raw, hashlib.sha256).hexdigest(),
    } | (headers or {})
    return call(platform.webhook_port, "/github", raw, token=None, **sent)


@pytest.mark.variation
def test_repeated_signed_delivery_creates_one_run(platform: Settings) -> None:
    body = dispatch("test-drill", {"cluster": "demo", "max-lost-writes": 3})
    responses = [send(platform, body, is_form=is_form) for is_form in (False, False, True)]
    assert {response.status for response in responses} == {200}
    assert [response.json["duplicate"] for response in responses] == [False, True, True]
    name = f"test-drill-{DELIVERY}"
    eventually(lambda: name in workflows(platform.home))
    assert list(workflows(platform.home)) == [name]
    parameters = workflows(platform.home)[name]["spec"]["arguments"]["parameters"]
    assert [p["value"] for p in parameters] == ["demo", "crash", "3", "30", "false", ""]


def test_unsigned_unrelated_or_invalid_delivery_starts_nothing(platform: Settings) -> None:
    before = set(workflows(platform.home))
    body = dispatch("test-drill", {"cluster": "demo"})
    other = "d2b4a6f0-0000-11ee-8000-000000000001"
    for response in (
        send(platform, body, delivery=other, secret="another"),
        send(platform, body, delivery=other, headers={"X-Hub-Signature-256": ""}),
        send(platform, body, delivery=other, headers={"X-Hub-Signature-256": "sha256=\xe9"}),
        send(platform, body, delivery=other, headers={"X-Hub-Signature-256": "0" * 64}),
        call(platform.webhook_port, "/github", body),
    ):
        assert response.status == 401 and SECRET not in response.error
    for response in (
        send(platform, {"zen": "x", "hook_id": 1}, delivery=other, kind="ping"),
        send(platform, {"ref": "refs/heads/main"}, delivery=other, kind="push"),
        send(platform, dispatch("deploy-my-app", {}), delivery=other),
        send(platform, dispatch("test-drill", {"cluster": "demo"}, "dba/other"), delivery=other),
    ):
        assert response.status == 200 and "ignored" in response.json
    refused = send(platform, dispatch("test-drill", {"cluster": "{{workflow.name}}"}), delivery=other)
    assert refused.status == 400 and "is not valid" in refused.error
    assert send(platform, dispatch("no-template", {"cluster": "demo"}), delivery=other).status == 422
    assert send(platform, body, delivery=other, headers={"Content-Type": "text/plain"}).status == 415
    large = dispatch("test-drill", {"cluster": "demo", "note": "x" * 140_000})
    assert send(platform, large, delivery=other).status == 413
    good = send(platform, body, delivery=other)
    assert (good.status, good.json["duplicate"]) == (200, False), "a rejected delivery must not use up its ID"
    eventually(lambda: set(workflows(platform.home)) - before == {f"test-drill-{other}"})


def test_github_payload_is_rejected_by_the_webhook_endpoint(platform: Settings) -> None:
    body = dispatch("test-drill", {"cluster": "demo"})
    assert "unknown parameter" in call(platform.webhook_port, "/test-drill", body).error
