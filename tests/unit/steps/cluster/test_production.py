"""One function decides whether a cluster is production, for every spelling."""

import ast
import re

import pytest

from steps.cluster.health.declared import suggest_protection
from steps.cluster.health.finding import health
from steps.cluster.model.policy.declaration import ENVIRONMENT, PROTECTED
from steps.cluster.model.policy.declared import Declarations
from steps.cluster.model.policy.production import is_production, is_protected
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.innodbcluster import ClusterRequest
from tests.help import PROJECT


def cluster(labels: dict[str, str]) -> Cluster:
    return Cluster(metadata={"name": "shop", "labels": labels})


@pytest.mark.parametrize("value", ["production", "prod", "Prod", "PRODUCTION"])
def test_every_spelling_of_production_counts(value: str) -> None:
    assert is_production({ENVIRONMENT: value})
    declarations = Declarations.parse({"shop": f"labels: {{environment: {value}}}"})
    assert is_production(declarations.apply(cluster({ENVIRONMENT: "test"}))["metadata"]["labels"])
    assert declarations.conflicts(cluster({ENVIRONMENT: value})) == []


@pytest.mark.parametrize("labels", [None, {}, {ENVIRONMENT: "staging"}, {PROTECTED: "Off"}, {PROTECTED: "false"}])
def test_other_clusters_are_neither_production_nor_protected(labels: dict[str, str] | None) -> None:
    assert not is_production(labels)
    assert not is_protected(labels)


@pytest.mark.parametrize("value", ["on", "ON", "true", "Yes", "enabled", "of", ""])
def test_protection_is_on_unless_it_is_off_and_implies_production(value: str) -> None:
    assert is_protected({PROTECTED: value})
    assert is_production({PROTECTED: value, ENVIRONMENT: "test"})


@pytest.mark.parametrize(
    ("entry", "expected"),
    [
        ("labels: {protected: yes}", True),
        ("labels: {protected: maybe}", True),
        ("labels: {protcted: on}", True),
        ("labels: {protected: on", True),
        ("protected: on", True),
        ("labels: {protected: off, backups: maybe}", False),
        ("labels: {colour: red}", False),
    ],
)
def test_declared_protection_survives_errors_and_outranks_the_label(entry: str, expected: bool) -> None:
    assert Declarations.parse({"shop": entry}).may_protect(cluster({PROTECTED: "off"})) is expected


def test_deploy_cluster_cannot_set_the_label() -> None:
    assert PROTECTED not in ClusterRequest(3, 2, environment="test", drills="allowed", backups="off").labels


def test_label_is_suggested_for_production_without_affecting_health() -> None:
    (finding,) = suggest_protection(cluster({ENVIRONMENT: "prod"}))
    assert f"label innodbcluster shop {PROTECTED}=on" in finding.seen
    assert health([finding]) == "ok"
    for labels in ({}, {PROTECTED: "on"}, {ENVIRONMENT: "prod", PROTECTED: "off"}):
        assert suggest_protection(cluster(labels)) == []


def test_no_other_code_compares_with_production() -> None:
    comparing = {
        str(file.relative_to(PROJECT))
        for package in ("steps", "workflows", "sensors", "eventsources", "tiphys")
        for file in (PROJECT / package).rglob("*.py")
        if re.search(r"""["']prod(uction)?["']""", text := file.read_text())
        for node in ast.walk(ast.parse(text))
        if isinstance(node, ast.Compare | ast.MatchValue)
        and any(isinstance(each, ast.Constant) and each.value in ("production", "prod") for each in ast.walk(node))
    }
    assert comparing == {"steps/cluster/model/policy/production.py"}
