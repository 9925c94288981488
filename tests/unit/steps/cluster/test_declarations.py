"""Tests of parsing the ConfigMap tiphys-clusters, and the rules for combining it with an InnoDBCluster."""

import pytest

from steps.cluster.health.declared import judge_declaration
from steps.cluster.model.policy.declaration import parse_declaration
from steps.cluster.model.policy.declared import Declarations
from steps.cluster.model.resource import Cluster
from steps.drills.faults.drain.other_clusters import clusters_that_block


def cluster(**labels):
    return Cluster(
        metadata={"name": "db", "namespace": "shop", "labels": {f"tiphys.dev/{k}": v for k, v in labels.items()}}
    )


@pytest.mark.parametrize(
    ("line", "key", "value"),
    [
        ("tiphys.dev/backups: on", "backups", "on"),
        ('"tiphys.dev/backups": "on"', "backups", "on"),
        ("backups: True", "backups", "on"),
        ("binlogs: no", "binlogs", "off"),
        ("drills: off", "drills", "forbidden"),
        ("environment: Prod", "environment", "production"),
    ],
)
def test_labels_are_accepted_as_people_type_them(line, key, value):
    entry = parse_declaration(f"labels:\n  {line}\nannotations:\n")
    assert (entry.labels, entry.problems) == ({f"tiphys.dev/{key}": value}, [])


@pytest.mark.parametrize("text", ["", "{}", "null", "# later", "labels: ~"])
def test_empty_entry_is_valid(text):
    assert parse_declaration(text).problems == []


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("labels:\n\tbackups: on", "not valid YAML (line 2"),
        ("- backups", "must be a map"),
        ("backups: on", "expected labels or annotations"),
        ("labels: {tiphys.dev/enviroment: production}", "did you mean tiphys.dev/environment?"),
        ("labels: {environment: prodution}", "expected production or"),
        ("labels: {drills: forbidden, tiphys.dev/drills: allowed}", "more than once"),
        ("labels: {scratch: run}", "cannot be declared"),
        ("annotations: {tiphys.dev/drill: '{}'}", "cannot be declared"),
        ("annotations: {backup: {exclude: logs}}", "must be text"),
    ],
)
def test_invalid_entry_is_ignored_and_refuses_only_its_own_drills(text, problem):
    declarations = Declarations.parse({"db": text, "other": "labels: {drills: allowed}"})
    assert declarations.apply(cluster())["metadata"] == {**cluster()["metadata"], "annotations": {}}
    assert problem in declarations.drill_refusal("db")
    assert declarations.drill_refusal("other") == ""


def test_unknown_key_does_not_disable_the_valid_keys():
    assert parse_declaration("labels: {team: a, backups: on}").labels == {"tiphys.dev/backups": "on"}


@pytest.mark.parametrize(
    ("key", "own", "declared", "effective"),
    [
        ("drills", "allowed", "forbidden", "forbidden"),
        ("drills", "forbidden", "allowed", "forbidden"),
        ("environment", "test", "production", "production"),
        ("environment", "production", "test", "production"),
        ("backups", "off", "on", "off"),
        ("backups", "on", "off", "on"),
    ],
)
def test_conflict_is_a_warning_and_the_safer_or_else_the_own_value_wins(key, own, declared, effective):
    declarations, resource = Declarations.parse({"db": f"labels: {{{key}: {declared}}}"}), cluster(**{key: own})
    assert declarations.apply(resource)["metadata"]["labels"] == {f"tiphys.dev/{key}": effective}
    (finding,) = judge_declaration(declarations, resource)
    assert finding.severity == "warning" and f"{effective!r} applies" in finding.seen


@pytest.mark.parametrize(
    ("declarations", "reason"),
    [
        (Declarations.parse({"db": "labels: {environment: production}"}), "have not approved"),
        (Declarations.parse({"db": "labels: {drills: forbidden}"}), "forbids drills"),
        (Declarations(error="Not allowed (403)"), "cannot be read"),
    ],
)
def test_declaration_of_another_namespace_blocks_a_drain(declarations, reason):
    pods, clusters = {("shop", "db"): ["db-0"]}, [cluster(drills="allowed")]
    assert clusters_that_block(pods, clusters, {"shop": Declarations()}) == []
    assert reason in clusters_that_block(pods, clusters, {"shop": declarations})[0]
