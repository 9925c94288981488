"""Tests of listing and deleting dead letters, and of distinguishing lost events from duplicates."""

import json
import shlex

import pytest
from click.testing import CliRunner

from steps.cluster.model.client import Kube
from steps.runbooks.reap import step as reaping
from steps.runbooks.reap.dead_letters import LABEL, matches_run, read
from steps.runbooks.reap.step import reap
from tests.help.orchestration.dead_letters import letter, run
from tests.help.server_fixtures import own_kube as own_kube  # Imported as a pytest fixture.
from tiphys.cli import cli
from tiphys.runs.undelivered import lines


def test_dead_letter_is_a_duplicate_only_if_the_identical_run_exists() -> None:
    assert matches_run(read(letter()), run())
    for other in (run("t-other"), run(template="u"), run(fault="freeze"), run(more="x")):
        assert not matches_run(read(letter()), other)
    assert not matches_run(read(letter(workflow="")), run("")), "an event without a key cannot match a run"


@pytest.mark.parametrize(
    "damaged", ["", "[]", "5", "{", '{"cluster": "other"}', pytest.param("[" * 100_000, id="deep")]
)
def test_damaged_dead_letter_matches_no_run(damaged: str) -> None:
    assert not matches_run(read(letter(parameters=damaged)), run())
    assert not matches_run(read(letter(defaults=damaged)), run(cluster="x"))
    assert not matches_run(read({"metadata": {"name": "empty"}}), run())


def test_reap_deletes_duplicates_and_counts_lost_events(kube: Kube, capsys: pytest.CaptureFixture[str]) -> None:
    kube.create("workflows", run())
    for dead_letter in (
        letter("twice"),
        letter("lost", workflow="t-lost"),
        letter("other", defaults='{"fault": "freeze"}'),
    ):
        kube.create("configmaps", dead_letter)
    kube.create("configmaps", {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "mine"}, "data": {}})
    for _ in range(2):
        found = reap.function(namespace="tiphys")
        assert (found.reaped, found.undelivered) == (0, 2)
        names = [each["metadata"]["name"] for each in kube.all("configmaps")]
        assert "twice" not in names and {"lost", "other", "mine"} <= set(names)
    entries = [json.loads(line) for line in capsys.readouterr().err.splitlines()]
    assert {each["letter"] for each in entries if each["event"] == "dead-letter-found"} == {"lost", "other"}
    assert next(each for each in entries if each.get("letter") == "lost")["parameters"]["cluster"] == "demo"


def test_reap_drops_dead_letters_beyond_the_limit(
    kube: Kube, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(reaping, "MAX_DEAD_LETTERS", 3)
    for number in range(5):
        kube.create("configmaps", letter(f"lost-{number}", workflow=""))
    delete = kube.delete

    def delete_twice(resource: str, name: str) -> None:
        delete(resource, name)
        delete(resource, name)  # Fail as if a user had deleted the object first.

    monkeypatch.setattr(Kube, "delete", lambda self, resource, name: delete_twice(resource, name))
    assert reap.function(namespace="tiphys").undelivered == 3
    assert [each["metadata"]["name"] for each in kube.all("configmaps", LABEL)] == ["lost-2", "lost-3", "lost-4"]
    entries = [json.loads(line) for line in capsys.readouterr().err.splitlines()]
    dropped = [each for each in entries if each["event"] == "dead-letter-dropped"]
    assert [each["letter"] for each in dropped] == ["lost-1", "lost-0"]
    assert dropped[0]["parameters"]["cluster"] == "demo"


def test_forged_dead_letter_cannot_inject_a_shell_command() -> None:
    given = json.dumps({"cluster": "a\x1b[2K\nrm -rf ~"})
    forged = letter(template="t; rm -rf ~ #\x1b[1A", workflow="x\ny", parameters=given)
    entries = lines([read(forged)])
    assert len(entries) == 2 and all(line.isprintable() for line in entries)
    assert shlex.split(entries[1]) == ["tiphys", "submit", "t; rm -rf ~ #?[1A", "-p", "cluster=a?[2K?rm -rf ~"]


def test_cli_lists_lost_events_with_a_submit_command_and_deletes_them(kube: Kube) -> None:
    def tiphys(*args: str) -> str:
        done = CliRunner().invoke(cli, ["undelivered", *args])
        assert done.exit_code == 0, done.output
        return done.stdout

    elsewhere = CliRunner().invoke(cli, ["undelivered"])
    assert elsewhere.exit_code == 1 and "has no Tiphys templates" in elsewhere.output
    labels = {"app.kubernetes.io/part-of": "tiphys"}
    kube.create("workflowtemplates", {"metadata": {"name": "t", "labels": labels}, "spec": {}})
    assert "has no undelivered events" in tiphys()
    kube.create("workflows", run())
    given = json.dumps({"cluster": "demo", "note": "it's mine"})
    for dead_letter in (
        letter("twice"),
        letter("lost", workflow="", parameters=given),
        letter("spoilt", parameters="{"),
    ):
        kube.create("configmaps", dead_letter)
    entries = tiphys().splitlines()
    assert [line.split()[0] for line in entries if line[0] != " "] == ["lost", "spoilt"]
    args = shlex.split(next(line for line in entries if "mine" in line))
    assert args == ["tiphys", "submit", "t", "-n", "tiphys", "-p", "cluster=demo", "-p", "note=it's mine"]
    assert "tiphys submit t -n tiphys -p cluster=demo" in tiphys("-n", "tiphys")
    assert json.loads(tiphys("-o", "json"))[0]["given"]["cluster"] == "demo"
    assert CliRunner().invoke(cli, ["undelivered", "--forget", "mine"]).exit_code == 1
    assert tiphys("--forget", "all").split() == ["deleted:", "lost", "deleted:", "spoilt"]
    assert "has no undelivered events" in tiphys()


def test_flood_of_rejections_is_counted_and_displaces_no_valid_event(kube, monkeypatch):
    monkeypatch.setattr(reaping, "MAX_DEAD_LETTERS", 1)
    monkeypatch.setattr(reaping, "MAX_REJECTED", 2)
    kube.create("configmaps", {"metadata": {"name": "tiphys-dropped-events"}, "data": {"count": "10"}})
    kube.create("workflows", run())
    kube.create("configmaps", letter("lost", workflow=""))
    for number in range(5):
        kube.create("configmaps", letter(f"rejected-{number}", reason="unknown parameter"))
    reap.function(namespace="tiphys")
    assert [each["metadata"]["name"] for each in kube.all("configmaps", LABEL)] == ["lost", "rejected-3", "rejected-4"]
    assert CliRunner().invoke(cli, ["undelivered"]).stdout.endswith("too many: 13\n")
    assert CliRunner().invoke(cli, ["undelivered", "--forget", "all"]).exit_code == 0
    assert not kube.get("configmaps", "tiphys-dropped-events").get("data")
