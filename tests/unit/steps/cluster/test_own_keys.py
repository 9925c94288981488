"""Tests of reading the labels and annotations of an InnoDBCluster."""

import pytest
import yaml

from steps.cluster.health.declared import _judge_mistake
from steps.cluster.model.policy.declared import Declarations
from steps.cluster.model.policy.own_keys import find_mistakes
from steps.cluster.model.policy.production import is_production, is_protected
from steps.cluster.model.resource import Cluster
from tests.help import PROJECT


def cluster(*keys):
    """Return a cluster with keys such as ``label backups=on``. A name without a slash gets the domain."""
    meta = {"name": "db", "labels": {}, "annotations": {}}
    for key in keys:
        kind, name, value = key.replace("=", " ", 1).split(" ", 2)
        meta[f"{kind}s"][name if "/" in name or name.startswith("tiphys") else f"tiphys.dev/{name}"] = value
    return Cluster(metadata=meta)


def effective(*keys):
    return Declarations().apply(cluster(*keys)).labels


@pytest.mark.parametrize("name", ["binlogs", "join-guard", "incidents", "compare-members", "protected"])
@pytest.mark.parametrize(("text", "value"), [("true", "on"), ("Yes", "on"), ("ON", "on"), ("False", "off")])
def test_ordinary_spellings_work(name, text, value):
    assert effective(f"label {name}={text}") == {f"tiphys.dev/{name}": value}
    assert not list(find_mistakes(cluster(f"label {name}={text}")))


@pytest.mark.parametrize(
    ("key", "intended"),
    [
        ("label backups=true", "label backups=on"),
        ("label drills=yes", "label drills=allowed"),
        ("label drills=alowed", "label drills=allowed"),
        ("label drill=allowed", "label drills=allowed"),
        ("label game-day=true", "label game-day=on"),
        ("label binlog=on", "label binlogs=on"),
        ("label backup=on", "label backups=on"),
        ("label tiphys.io/backups=on", "label backups=on"),
        ("label tiphys.dev.backups=on", "label backups=on"),
        ("annotation backups=on", "label backups=on"),
        ("annotation game-day=on", "label game-day=on"),
        ("annotation drills=allowed", "label drills=allowed"),
        ("label auto-repair=repair-cluster", "annotation auto-repair=repair-cluster"),
        ("annotation backup-shedule=0 * * * *", "annotation backup-schedule=0 * * * *"),
        ("label backups=maybe", None),
        ("label environment=qa", None),
        ("label colour=red", None),
    ],
)
def test_mistake_is_found_and_starts_nothing_that_disrupts(key, intended):
    (mistake,) = find_mistakes(cluster(key))
    guess = mistake.intended
    assert (guess and f"{guess.kind} {guess.name.removeprefix('tiphys.dev/')}={guess.value}") == intended
    assert effective(key) == cluster("label backups=on" if key == "label backups=true" else key).labels


@pytest.mark.parametrize(
    "key",
    [
        *("annotation protected=on", "label protcted=true", "label protection=enabled", "label Protected=on"),
        *("label typhis.dev/protected=on", "label tiphys/protected=yes", "label require-approval=true"),
    ],
)
def test_key_that_appears_to_ask_for_protection_gets_it(key):
    assert is_protected(effective(key, "label protected=off"))


@pytest.mark.parametrize(
    "key",
    [
        *("label enviroment=production", "label environment=prodution", "label env=prod", "label production=true"),
        *("annotation environment=production", "label tiphys.io/environment=prod", "label environment=prod-eu"),
    ],
)
def test_key_that_appears_to_ask_for_production_gets_it(key):
    assert is_production(effective(key))


@pytest.mark.parametrize("key", ["annotation protected=off", "label production=false", "label enviroment=test"])
def test_mistaken_key_that_declines_protection_changes_nothing(key):
    assert not is_production(effective(key))
    assert is_protected(effective(key, "label protected=on"))


@pytest.mark.parametrize(
    "key",
    [
        *("label example.com/protected=on", "label app.kubernetes.io/environment=production"),
        *("annotation app-url=http://prod/", "annotation auto-repair=off", "annotation backup=exclude=logs.*"),
        "annotation local.tiphys.dev/no-supervisor=true",
    ],
)
def test_valid_and_foreign_keys_are_no_mistakes(key):
    assert not list(find_mistakes(cluster(key)))
    assert effective(key) == cluster(key).labels


def test_correction_of_a_mistake_keeps_its_careful_reading():
    stored = cluster("label enviroment=production", "label environment=test", "label binlog=on", "label binlogs=off")
    kept, overruled = (_judge_mistake(stored, each).run for each in find_mistakes(stored))
    assert "tiphys.dev/environment=production" in overruled and "binlogs=on" not in kept


def test_state_that_tiphys_records_on_a_cluster_is_no_mistake():
    sections = yaml.safe_load((PROJECT / "tiphys/reference/settings.yaml").read_text())
    (keys,) = (each["keys"] for each in sections if each["heading"].endswith("On MySQL clusters and nodes"))
    elsewhere = ("a Secret", "NetworkPolicy", "a node", "volume claims", "those claims", "A pod annotation")
    own = [key.replace("ORDINAL", "3") for key, text in keys.items() if not any(each in text for each in elsewhere)]
    assert len(own) > 15
    assert not list(find_mistakes(cluster(*(f"annotation {key}=true" for key in own))))
