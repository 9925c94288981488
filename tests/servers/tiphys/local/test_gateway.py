"""Tests of the webhook gateway against the real API server: authentication, validation and workflow creation."""

import gzip
import http.client
import json
import os
import signal
import socket
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pytest

from tests.help.local.apiserver import ApiServer
from tests.help.local.gateway import (
    DRILL,
    TOKEN,
    call,
    create,
    in_kube,
    objects,
    running_gateway,
    secret,
    start_gateway,
    with_webhook_port,
    workflows,
)
from tests.help.waiting import eventually
from tiphys.local.api.client import Kube
from tiphys.local.process.settings import Settings

PATH = "/test-drill"


@pytest.fixture(scope="module")
def platform(api: ApiServer) -> Iterator[Settings]:
    settings = with_webhook_port(api)
    create(settings.home, objects())
    with running_gateway(settings):
        yield settings


def test_an_accepted_post_becomes_a_workflow_with_the_templates_defaults(platform: Settings) -> None:
    response = call(platform.webhook_port, PATH, {"cluster": "demo", "max-lost-writes": 3, "dry-run": True})
    assert (response.status, response.json["duplicate"], response.json["namespace"]) == (200, False, "tiphys")
    name = response.json["workflow"]
    assert name.startswith("test-drill-") and len(name) == len("test-drill-") + 5
    eventually(lambda: name in workflows(platform.home))
    workflow = workflows(platform.home)[name]
    assert workflow["spec"]["workflowTemplateRef"] == {"name": "test-drill"}
    assert [(p["name"], p["value"]) for p in workflow["spec"]["arguments"]["parameters"]] == [
        ("cluster", "demo"),
        ("fault", "crash"),
        ("max-lost-writes", "3"),
        ("budget", "30"),
        ("dry-run", "true"),
        ("note", ""),
    ]
    assert workflow["metadata"]["labels"]["tiphys.dev/trigger"] == "webhook"
    assert workflow["metadata"]["labels"]["events.argoproj.io/sensor"] == "runbooks"


def test_repeated_idempotency_key_creates_one_run(platform: Settings) -> None:
    body = {"cluster": "demo", "fault": "switchover"}
    with ThreadPoolExecutor(25) as pool:
        responses = list(pool.map(lambda _: call(platform.webhook_port, PATH, body, key="same"), range(50)))
    assert {response.status for response in responses} == {200}
    assert {response.json["workflow"] for response in responses} == {"test-drill-same"}
    assert [response.json["duplicate"] for response in responses].count(False) == 1
    eventually(lambda: "test-drill-same" in workflows(platform.home))
    other = call(platform.webhook_port, PATH, {**body, "fault": "crash"}, key="same")
    assert other.status == 409 and "already exists with different parameters" in other.error
    assert workflows(platform.home)["test-drill-same"]["spec"]["arguments"]["parameters"][1]["value"] == "switchover"


def test_key_of_an_externally_created_run_is_a_duplicate(platform: Settings) -> None:
    parameters = [("cluster", "demo"), ("fault", "crash"), ("max-lost-writes", "0"), ("budget", "30")]
    parameters += [("dry-run", "false"), ("note", "")]
    arguments = {"parameters": [{"name": name, "value": value} for name, value in parameters]}
    spec = {"workflowTemplateRef": {"name": "test-drill"}, "arguments": arguments}
    meta = {"name": "test-drill-theirs"}
    workflow = {"apiVersion": "argoproj.io/v1alpha1", "kind": "Workflow", "metadata": meta, "spec": spec}
    create(platform.home, {"workflows": [workflow]})
    response = call(platform.webhook_port, PATH, {"cluster": "demo"}, key="theirs")
    assert (response.status, response.json["duplicate"]) == (200, True)
    assert call(platform.webhook_port, PATH, {"cluster": "other"}, key="theirs").status == 409


@pytest.mark.variation
def test_200_concurrent_posts_create_200_runs(platform: Settings) -> None:
    before = set(workflows(platform.home))
    with ThreadPoolExecutor(50) as pool:
        responses = list(pool.map(lambda n: call(platform.webhook_port, PATH, {"cluster": f"c{n}"}), range(200)))
    assert {response.status for response in responses} == {200}
    names = {response.json["workflow"] for response in responses}
    assert len(names) == 200
    eventually(lambda: len(set(workflows(platform.home)) - before) >= 200, interval=0.25)
    assert set(workflows(platform.home)) - before == names


@pytest.mark.parametrize(
    ("body", "reason"),
    [
        ({}, "'cluster' is missing"),
        ({"cluster": None}, "'cluster' is missing"),
        ({"cluster": "demo", "dry-run": None}, "'dry-run' is null"),
        ({"cluster": "demo", "dryrun": None}, "'dryrun' is null"),
        ({"cluster": 5}, "'cluster': must be a string"),
        ({"cluster": {"a": "b"}}, "'cluster': must be a single value"),
        ({"cluster": ["demo"]}, "'cluster': must be a single value"),
        ({"cluster": "{{workflow.name}}"}, "'cluster': '{{workflow.name}}' is not valid"),
        ({"cluster": "a; rm -rf /"}, "is not valid"),
        ({"cluster": "a\ndemo"}, "is not valid"),
        ({"cluster": "demo", "clutser": "x"}, "unknown parameter 'clutser'"),
        ({"cluster": "demo", "fault": "fire"}, "'fire' is not one of: crash, delete-pod, switchover"),
        ({"cluster": "demo", "max-lost-writes": 1.5}, "is not a valid integer"),
        ({"cluster": "demo", "max-lost-writes": "many"}, "is not a valid integer"),
        ({"cluster": "demo", "max-lost-writes": -1}, "less than 0"),
        ({"cluster": "demo", "max-lost-writes": 1001}, "more than 1000"),
        ({"cluster": "demo", "budget": True}, "is not a valid number"),
        ({"cluster": "demo", "dry-run": "perhaps"}, "not one of: true, false"),
        ({"cluster": "demo", "note": "see {{workflow.uid}}"}, "which Argo would expand"),
        (["demo"], "is a list"),
        ("not json", "not valid JSON"),
        ("", "is empty"),
        ('{"cluster": NaN}', "NaN is not valid JSON"),
        ('{"cluster": "demo", "budget": 1e999}', "too large"),
        ('{"cluster": "demo", "cluster": "{{workflow.name}}"}', "duplicate key 'cluster'"),
        ('{"cluster": "\\ud800"}', "UTF-8"),
        (b'{"cluster": "\xff"}', "UTF-8"),
        ('{"cluster": ' + "[" * 20 + "]" * 20 + "}", "nested more than"),
        ("[" * 60_000, "nested more than"),
        ("9" * 5000, "the body is invalid"),
    ],
    ids=lambda value: repr(value)[:40],
)
def test_invalid_body_gets_400_with_the_reason(platform: Settings, body: object, reason: str) -> None:
    response = call(platform.webhook_port, PATH, body)
    assert response.status == 400
    assert reason in response.error and "Traceback" not in response.error


def test_rejected_request_does_not_use_up_its_key(platform: Settings) -> None:
    assert call(platform.webhook_port, PATH, {"cluster": "demo", "fault": "fire"}, key="refused").status == 400
    good = call(platform.webhook_port, PATH, {"cluster": "demo"}, key="refused")
    assert (good.status, good.json["duplicate"]) == (200, False)


@pytest.mark.parametrize("key", ["", "-a", "a-", "a_", "a/b", "x" * 41, "{{workflow.name}}"])
def test_a_bad_key_is_refused(platform: Settings, key: str) -> None:
    response = call(platform.webhook_port, PATH, {"cluster": "demo"}, key=key)
    assert response.status == 400 and "Idempotency-Key" in response.error


def test_two_keys_are_refused(platform: Settings) -> None:
    connection = http.client.HTTPConnection("127.0.0.1", platform.webhook_port, timeout=60)
    connection.putrequest("POST", PATH)
    for name, value in (("Authorization", f"Bearer {TOKEN}"), ("Idempotency-Key", "a"), ("Idempotency-Key", "b")):
        connection.putheader(name, value)
    connection.putheader("Content-Length", "19")
    connection.endheaders(b'{"cluster": "demo"}')
    with closing(connection), connection.getresponse() as response:
        assert response.status == 400 and b"must be sent once, not 2 times" in response.read()


def test_missing_template_gets_422(platform: Settings) -> None:
    response = call(platform.webhook_port, "/no-template", {"cluster": "demo"})
    assert response.status == 422 and "WorkflowTemplate no-template does not exist" in response.error


def test_missing_or_wrong_token_gets_401(platform: Settings) -> None:
    port = platform.webhook_port
    for response in (
        call(port, PATH, {"cluster": "demo"}, token=None),
        call(port, PATH, {"cluster": "demo"}, token="wrong"),
        call(port, PATH, {"cluster": "demo"}, token=""),
        call(port, PATH, {"cluster": "demo"}, token=TOKEN + "x"),
        call(port, PATH, {"cluster": "demo"}, token=None, Authorization=TOKEN),
        call(port, PATH, {"cluster": "demo"}, token=None, Authorization=f"Basic {TOKEN}"),
        call(port, PATH, "not json", token="w\xf6rong"),
    ):
        assert response.status == 401 and response.headers["WWW-Authenticate"] == "Bearer"
        assert TOKEN not in response.error


@pytest.mark.parametrize(
    "header",
    [
        f"Authorization : Bearer {TOKEN}",
        f"Authorization Bearer {TOKEN}",
        f"Authorization: Bearer {TOKEN}\x01",
        f"Authorization: Bearer\r\n {TOKEN}",
        f"Authorization: Bearer {TOKEN}{'x' * 20_000}",
    ],
)
def test_malformed_http_request_is_not_echoed_or_logged(platform: Settings, header: str) -> None:
    before = (platform.home / "gateway.log").stat().st_size
    with socket.create_connection(("127.0.0.1", platform.webhook_port), timeout=60) as caller:
        caller.sendall(f"POST {PATH} HTTP/1.1\r\nHost: x\r\n{header}\r\nContent-Length: 0\r\n\r\n".encode())
        response = http.client.HTTPResponse(caller)
        response.begin()
        text = response.read().decode()
    assert response.status == 400 and "malformed HTTP request" in json.loads(text)["error"]
    logged = (platform.home / "gateway.log").read_bytes()[before:].decode()
    assert "request-malformed" in logged
    assert TOKEN not in text + logged and "Traceback" not in logged


def test_unknown_path_gets_404_and_wrong_method_gets_405(platform: Settings) -> None:
    port = platform.webhook_port
    unknown = call(port, "/drop-everything", {})
    assert unknown.status == 404 and unknown.json["endpoints"] == ["/no-template", "/test-drill"]
    assert call(port, PATH + "/", {}).status == 404
    get = call(port, PATH, method="GET")
    assert get.status == 405 and get.headers["Allow"] == "POST"
    assert call(port, "/health", method="GET", token=None).status == 200


def test_body_over_the_size_limit_gets_413(platform: Settings) -> None:
    port = platform.webhook_port
    assert call(port, PATH, {"cluster": "demo", "note": "x" * 70_000}).status == 413
    chunks = iter([b'{"note": "'] + [b"x" * 4000] * 20)
    assert call(port, PATH, chunks, **{"Transfer-Encoding": "chunked"}).status == 413
    exact = '{"cluster": "demo"}'
    assert call(port, PATH, exact + " " * (65536 - len(exact))).status == 200


def test_compressed_body_gets_415(platform: Settings) -> None:
    compressed = gzip.compress(b'{"cluster": "packed"}')
    before = (platform.home / "gateway.log").read_text()
    for body in (compressed, b"not packed"):
        response = call(platform.webhook_port, PATH, body, **{"Content-Encoding": "gzip"})
        assert response.status == 415 and "uncompressed JSON" in response.error
    assert "Traceback" not in (platform.home / "gateway.log").read_text().removeprefix(before)
    assert (platform.home / "events.sqlite").stat().st_mode & 0o077 == 0


def test_rotated_token_takes_effect_without_a_restart(platform: Settings) -> None:
    async def put(kube: Kube, token: str) -> None:
        await kube.patch("secrets", "tiphys-webhook", {"data": secret(token)["data"]}, "tiphys")

    in_kube(platform.home, lambda kube: put(kube, "another"))
    try:
        eventually(lambda: call(platform.webhook_port, PATH, "", token=TOKEN).status == 401)
        assert call(platform.webhook_port, PATH, "", token="another").status == 400
    finally:
        in_kube(platform.home, lambda kube: put(kube, TOKEN))
    eventually(lambda: call(platform.webhook_port, PATH, "", token=TOKEN).status == 400)


@pytest.mark.variation
def test_accepted_event_survives_sigkill_while_the_api_server_is_down(tmp_path: Path) -> None:
    server = ApiServer(tmp_path)
    settings = with_webhook_port(server)
    with server:
        create(settings.home, objects())
        first = start_gateway(settings)
    try:
        with ThreadPoolExecutor(8) as pool:
            responses = list(pool.map(lambda n: call(settings.webhook_port, PATH, {"cluster": f"c{n}"}), range(8)))
        keyed = call(settings.webhook_port, PATH, {"cluster": "demo"}, key="kept")
        names = {response.json["workflow"] for response in [*responses, keyed]}
        assert {response.status for response in [*responses, keyed]} == {200} and len(names) == 9
    finally:
        os.kill(first.pid, signal.SIGKILL)
        first.wait(60)
    with server:
        assert not workflows(settings.home)
        with running_gateway(settings):
            again = call(settings.webhook_port, PATH, {"cluster": "demo"}, key="kept")
            assert (again.status, again.json["duplicate"]) == (200, True)
            eventually(lambda: set(workflows(settings.home)) == names)
        with running_gateway(settings):
            later = call(settings.webhook_port, PATH, {"cluster": "demo"}, key="kept")
            assert (later.status, later.json["duplicate"]) == (200, True)
        assert set(workflows(settings.home)) == names


def test_sensor_with_an_unsupported_field_gets_503(platform: Settings) -> None:
    async def set_policy(kube: Kube, value: object) -> None:
        sensor = await kube.get("sensors", "runbooks", "tiphys")
        triggers = sensor["spec"]["triggers"]
        triggers[0] = {**triggers[0], "policy": value}
        if value is None:
            del triggers[0]["policy"]
        await kube.patch("sensors", "runbooks", {"spec": {"triggers": triggers}}, "tiphys")

    async def events(kube: Kube) -> list[str]:
        return [event["message"] for event in await kube.list("events", "tiphys")]

    in_kube(platform.home, lambda kube: set_policy(kube, {"status": {"allow": [201]}}))
    try:
        eventually(lambda: call(platform.webhook_port, PATH, {"cluster": "demo"}).status == 503)
        assert "spec.triggers[0].policy" in call(platform.webhook_port, PATH, {"cluster": "demo"}).error
        eventually(lambda: any("spec.triggers[0].policy" in text for text in in_kube(platform.home, events)))
    finally:
        in_kube(platform.home, lambda kube: set_policy(kube, None))
    eventually(lambda: call(platform.webhook_port, PATH, {"cluster": "demo"}).status == 200)


def test_sample_runbook_has_every_kind_of_parameter() -> None:
    assert {p.kind for p in DRILL.parameters} == {"text", "enum", "integer", "number", "boolean"}
