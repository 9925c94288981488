"""Tests that a key belongs to one request, with the answers of the local gateway and with those of Argo Events.

No workflow engine is running, so the tests write each run's status themselves.
"""

import json
from collections.abc import Iterator

import pytest

from tests.help.local.apiserver import ApiServer
from tests.help.local.argo_relay import argo_relay
from tests.help.local.gateway import call as post
from tests.help.local.gateway import create, objects, running_gateway, with_webhook_port, workflows
from tests.help.orchestration.dead_letters import letter
from tests.help.tiphys.runs_cli import Done, call, put_run
from tests.help.waiting import eventually
from tiphys.local.process.settings import Settings
from tiphys.runs import keys

PATH, BODY = "/test-drill", {"cluster": "demo"}
DRY_RUN = BODY | {"dry-run": "true"}


@pytest.fixture(scope="module")
def platform(api: ApiServer) -> Iterator[Settings]:
    settings = with_webhook_port(api)
    create(settings.home, objects())
    with running_gateway(settings):
        yield settings


@pytest.fixture(params=["gateway", "argo"])
def port(request: pytest.FixtureRequest, platform: Settings) -> Iterator[int]:
    with argo_relay(platform.webhook_port) as relay:
        yield relay if request.param == "argo" else platform.webhook_port


@pytest.fixture
def without_pause(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(keys, "CONFLICT_SECONDS", 0.0)


def trigger(platform: Settings, port: int, key: str, *options: str) -> Done:
    url = f"http://127.0.0.1:{port}"
    return call(platform, "trigger", "test-drill", "-c", "demo", "--key", key, "--url", url, *options)


def finish_dry_run(platform: Settings, key: str) -> str:
    name: str = post(platform.webhook_port, PATH, DRY_RUN, key=key).json["workflow"]
    eventually(lambda: name in workflows(platform.home))
    put_run(platform, name, "Succeeded", [])
    return name


def letters_of(platform: Settings, run: str) -> list[dict]:
    return [each for each in json.loads(call(platform, "undelivered", "-o", "json").stdout) if each["workflow"] == run]


@pytest.mark.quick_cases("argo")
def test_trigger_follows_an_earlier_run_only_for_the_same_request(platform: Settings, port: int) -> None:
    name = finish_dry_run(platform, key := f"pipeline-{port}")
    for options in ((), ("--wait",), ("-o", "name"), ("-o", "json")):
        other = trigger(platform, port, key, *options)
        assert (other.returncode, other.stdout) == (1, "") and "new" in other.stderr, other.stderr
    retry = trigger(platform, port, key, "-p", "dry-run=TRUE", "-p", "fault=crash", "--wait")
    assert retry.returncode == 0 and "before this request" in retry.stderr, retry.stderr
    assert eventually(lambda: letters_of(platform, name))[0]["given"] == BODY


@pytest.mark.variation
def test_trigger_notices_a_request_that_was_still_on_the_bus(platform: Settings) -> None:
    with argo_relay(platform.webhook_port, delay=1) as sooner, argo_relay(platform.webhook_port, delay=3) as later:
        post(sooner, PATH, DRY_RUN, key="queued")
        done = trigger(platform, later, "queued")
    assert done.returncode == 1 and "dry-run is 'true', not 'false'" in " ".join(done.stderr.split())


@pytest.mark.variation
def test_wait_fails_for_a_dead_letter_that_appears_later(platform: Settings, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(keys, "CONFLICT_SECONDS", 60.0)
    name = finish_dry_run(platform, "late")
    with argo_relay(platform.webhook_port, delay=2) as relay:
        assert post(relay, PATH, BODY, key="late").body == b"success"
        done = call(platform, "wait", name)
    assert done.returncode == 1 and "two different requests" in done.stderr and "Succeeded" not in done.stderr
    advised = done.stderr.split("`")[-2].split()
    assert call(platform, *advised[1:]).returncode == 0
    assert call(platform, "wait", name, "--timeout", "0").returncode == 0


@pytest.mark.usefixtures("without_pause")
def test_wait_ignores_the_dead_letters_of_a_retry_and_of_a_corrected_request(platform: Settings) -> None:
    create(platform.home, {"configmaps": [letter("typo", workflow="test-drill-retry", reason="unknown parameter")]})
    name = finish_dry_run(platform, "retry")
    parameters = workflows(platform.home)[name]["spec"]["arguments"]["parameters"]
    given = json.dumps({each["name"]: each["value"] for each in parameters})
    create(platform.home, {"configmaps": [letter("retry", template="test-drill", workflow=name, parameters=given)]})
    assert call(platform, "wait", name).returncode == 0


@pytest.mark.variation
@pytest.mark.usefixtures("without_pause")
def test_wait_fails_if_a_later_request_with_the_key_was_rejected(platform: Settings, port: int) -> None:
    name = finish_dry_run(platform, key := f"rejected-{port}")

    def is_noticed() -> bool:
        post(port, PATH, BODY | {"fault": "fire"}, key=key)
        return "two different requests" in call(platform, "wait", name).stderr

    eventually(is_noticed, interval=0.5)


@pytest.mark.usefixtures("without_pause")
def test_commands_find_a_run_by_its_key_as_it_was_sent(platform: Settings) -> None:
    assert finish_dry_run(platform, "Release_1.2") == "test-drill-release-1-2"
    assert trigger(platform, platform.webhook_port, "RELEASE_1.2", "-p", "dry-run=true").returncode == 0
    assert call(platform, "wait", "test-drill-Release_1.2").returncode == 0
    for command in ("logs", "report", "stop", "terminate", "resume"):
        assert "no run " not in call(platform, command, "test-drill-Release_1.2").stderr
    put_run(platform, "with.dot", "Succeeded", [])
    assert call(platform, "wait", "with.dot").returncode == 0
