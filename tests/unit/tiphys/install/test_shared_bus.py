"""Tests of moving a team's Sensors and EventSources to a shared event bus."""

import base64
import copy
import json
import re
from collections.abc import Iterator
from typing import Any

import pytest

from sensors.expiry import IS_EXPIRED, KIND_IF_IN_TIME
from tiphys.errors import ToolError
from tiphys.install import pack, parts
from tiphys.install.shared_bus import TEAM, move_to_shared_bus, shared_name

Object = dict[str, Any]

OVERLAYS = ("production", "network-policies", "github", "webhook-tls", "ingress-nginx")


def load(namespace: str, overlays: tuple[str, ...] = OVERLAYS) -> list[Object]:
    return pack.load(pack.InstallOptions(overlays, "hooks.test", ("10.0.0.0/8",), "acme/db"), namespace).objects


@pytest.fixture(scope="module")
def own() -> list[Object]:
    return load("shop")


@pytest.fixture(scope="module")
def moved(own: list[Object]) -> list[Object]:
    return move_to_shared_bus(own, "shop", "bus")


def of_kind(objects: list[Object], *kinds: str) -> list[Object]:
    return [item for item in objects if item["kind"] in kinds]


def shared(objects: list[Object]) -> list[Object]:
    return [item for item in objects if item["metadata"].get("namespace") == "bus"]


def strings(value: Any) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, dict | list):
        for item in value.values() if isinstance(value, dict) else value:
            yield from strings(item)


def test_only_the_events_part_changes_and_the_input_is_kept(own: list[Object]) -> None:
    before = copy.deepcopy(own)
    after = move_to_shared_bus(own, "shop", "bus")
    assert own == before == move_to_shared_bus(own, "shop", "")
    assert [item for item in after if parts.part_of(item) != parts.EVENTS] == [
        item for item in own if parts.part_of(item) != parts.EVENTS
    ]


def test_shared_namespace_gets_no_bus_calendar_or_permission(moved: list[Object]) -> None:
    assert {(item["kind"], item["metadata"]["name"].removeprefix("tiphys-shop-")) for item in shared(moved)} == {
        *(("ServiceAccount", name) for name in ("events", "watch")),
        ("EventSource", "watch"),
        ("Sensor", "alerts"),
        *(("Sensor", f"{name}-rejected") for name in ("runbooks", "alerts", "github")),
        *((kind, name) for kind in ("EventSource", "Sensor") for name in ("runbooks", "github")),
        *(("NetworkPolicy", name) for name in ("webhook", "sensors", "github", "github-sensor", "watch")),
        ("PodDisruptionBudget", "webhook"),
        ("Ingress", "webhook"),
    }
    assert {item["metadata"]["labels"][TEAM] for item in shared(moved)} == {"shop"}


def test_team_keeps_only_the_roles_so_its_cronworkflow_starts_game_days(moved: list[Object]) -> None:
    kept = [item for item in moved if parts.part_of(item) == parts.EVENTS and item["metadata"]["namespace"] == "shop"]
    assert [(item["kind"], item["metadata"]["name"]) for item in kept] == [
        ("ConfigMap", "tiphys-dropped-events"),
        ("ConfigMap", "tiphys-probe"),
        *((kind, name) for kind in ("Role", "RoleBinding") for name in ("tiphys-events", "tiphys-watch")),
    ]


def test_sensor_account_can_only_create_runs_and_dead_letters_for_its_team(moved: list[Object]) -> None:
    account = {"kind": "ServiceAccount", "name": "tiphys-shop-events", "namespace": "bus"}
    assert {item["spec"]["template"]["serviceAccountName"] for item in of_kind(moved, "Sensor")} == {account["name"]}
    (binding,) = [item for item in moved if account in item.get("subjects", [])]
    assert (binding["kind"], binding["metadata"]["namespace"], binding["subjects"]) == (
        "RoleBinding",
        "shop",
        [account],
    )
    (role,) = [item for item in of_kind(moved, "Role") if item["metadata"]["name"] == binding["roleRef"]["name"]]
    assert [(rule["resources"], rule["verbs"]) for rule in role["rules"]] == [
        (["workflows"], ["create"]),
        (["configmaps"], ["create"]),
        (["configmaps"], ["get", "patch"]),
    ]
    assert role["rules"][-1]["resourceNames"] == ["tiphys-probe"]


def test_no_event_data_can_change_the_namespace_of_a_run_or_dead_letter(moved: list[Object]) -> None:
    triggers = [trigger for sensor in of_kind(moved, "Sensor") for trigger in sensor["spec"]["triggers"]]
    assert triggers
    for action in (*triggers, *(trigger["dlqTrigger"] for trigger in triggers if "dlqTrigger" in trigger)):
        create = action["template"]["k8s"]
        for parameter in action.get("parameters", []):
            # These rewrite the trigger itself. They may only choose whether the event's age is checked.
            assert parameter["dest"] == f"k8s.parameters.{len(create['parameters']) - 1}.src.dependencyName"
            assert create["parameters"][-1]["src"]["contextTemplate"] in (KIND_IF_IN_TIME, IS_EXPIRED)
        assert create["source"]["resource"]["metadata"]["namespace"] == "shop"
        for parameter in create["parameters"]:
            is_expiry = (parameter["dest"], parameter["src"].get("contextTemplate")) == ("kind", KIND_IF_IN_TIME)
            assert is_expiry or re.fullmatch(r"metadata\.(name|generateName)|(data|spec)(\..+)?", parameter["dest"])


def test_sensors_listen_only_to_their_own_event_source(moved: list[Object]) -> None:
    for sensor in of_kind(moved, "Sensor"):
        name, is_rejecting, _ = sensor["metadata"]["name"].partition("-rejected")
        expected = {"tiphys-shop-runbooks" if name == "tiphys-shop-alerts" else name}
        expected |= set() if is_rejecting else {"tiphys-shop-watch"}
        assert {item["eventSourceName"] for item in sensor["spec"]["dependencies"]} == expected


@pytest.mark.parametrize("bus", ["shared", "existing"])
def test_sensors_are_valid_on_nats_streaming_and_keep_their_triggers_and_policies(own, moved, bus):
    options = pack.InstallOptions(OVERLAYS, "hooks.test", ("10.0.0.0/8",), "acme/db", own_bus=False)
    objects = moved if bus == "shared" else pack.load(options, "shop").objects
    selectors = [policy["spec"]["podSelector"] for policy in of_kind(objects, "NetworkPolicy")]
    conditions = []
    for sensor in of_kind(objects, "Sensor"):
        dependencies = sensor["spec"]["dependencies"]
        assert len({(each["eventSourceName"], each["eventName"]) for each in dependencies}) == len(dependencies)
        used = [trigger["template"]["conditions"] for trigger in sensor["spec"]["triggers"]]
        assert {each["name"] for each in dependencies} == set(" || ".join(used).split(" || "))
        assert sensor["metadata"]["name"] in strings(selectors)
        conditions += used if sensor["metadata"]["name"] != "calendar" else []
    before = [each for each in of_kind(own, "Sensor") if each["metadata"]["name"] != "calendar"]
    assert sorted(conditions) == sorted(
        t["template"]["conditions"] for each in before for t in each["spec"]["triggers"]
    )


def test_watch_can_only_read_the_pods_of_its_team(moved: list[Object]) -> None:
    named = {(item["kind"], item["metadata"]["name"]): item for item in moved}
    source, binding = named["EventSource", "tiphys-shop-watch"], named["RoleBinding", "tiphys-watch"]
    assert source["spec"]["resource"]["servers"]["namespace"] == binding["metadata"]["namespace"] == "shop"
    account = source["spec"]["template"]["serviceAccountName"]
    assert binding["subjects"] == [{"kind": "ServiceAccount", "name": account, "namespace": "bus"}]
    assert named["Role", "tiphys-watch"]["rules"] == [
        {"apiGroups": [""], "resources": ["pods"], "verbs": ["list", "watch"]}
    ]


@pytest.mark.parametrize("ingress", ["ingress-nginx", "ingress-alb"])
def test_every_reference_in_the_shared_namespace_names_the_team(ingress: str) -> None:
    objects = shared(move_to_shared_bus(load("shop", (*OVERLAYS[:-1], ingress)), "shop", "bus"))
    # Skip Sensors, because their label value "github" would be mistaken for an object name. They are tested separately.
    specs = [item.get("spec") for item in objects if item["kind"] != "Sensor"]
    names = {text for text in strings(specs) if re.match(r"tiphys-|runbooks|github|calendar", text)}
    endings = {"runbooks", "runbooks-eventsource-svc", "github", "calendar", "webhook", "webhook-alerts", "webhook-tls"}
    endings |= {"alerts", "watch", "runbooks-rejected", "alerts-rejected", "github-rejected"}
    endings |= {"ingress-tls"} if ingress == "ingress-nginx" else set()
    assert names == {f"tiphys-shop-{ending}" for ending in endings}


def test_names_of_different_teams_never_collide(moved: list[Object]) -> None:
    secrets = ("tiphys-webhook", "tiphys-webhook-alerts", "tiphys-webhook-tls", "tiphys-github", "tiphys-tls")
    endings = [(item["kind"], item["metadata"]["name"].removeprefix("tiphys-shop-")) for item in shared(moved)]
    endings += [("Secret", shared_name(name, "shop").removeprefix("tiphys-shop-")) for name in secrets]
    for kind, ending in endings:
        assert not [other for other_kind, other in endings if other_kind == kind and other.endswith(f"-{ending}")]
    first = shared_name("runbooks", "a" * 62 + "1")
    assert first != shared_name("runbooks", "a" * 62 + "2")
    assert first != shared_name("runbooks", first.removeprefix("tiphys-").removesuffix("-runbooks"))


@pytest.mark.parametrize("namespace", ["7", "a" * 30, "a" * 31, "a" * 21 + "-" + "b" * 41])
def test_service_name_is_valid_for_any_namespace(namespace: str) -> None:
    assert re.fullmatch(r"[a-z][a-z0-9-]{0,62}", shared_name("runbooks", namespace) + "-eventsource-svc")


def test_sensors_fit_in_one_environment_variable_with_the_longest_names() -> None:
    longest = "a" * 63
    options = pack.InstallOptions(("github",), repository="acme/db", instance_id=longest)
    for sensor in of_kind(move_to_shared_bus(pack.load(options, longest).objects, longest, "b" * 63), "Sensor"):
        # Leave a margin below 128 KiB, because Argo Events adds a few empty fields to each trigger.
        assert len(base64.b64encode(json.dumps(sensor, separators=(",", ":")).encode())) < 124 * 1024


@pytest.mark.parametrize("name", ["Argo-Events", "argo/events", "a" * 64])
def test_invalid_events_namespace_is_refused(own: list[Object], name: str) -> None:
    with pytest.raises(ToolError, match="is not a valid namespace name"):
        move_to_shared_bus(own, "shop", name)
