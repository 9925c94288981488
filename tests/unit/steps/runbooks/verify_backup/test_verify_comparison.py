"""Tests of the verdict, reports and outputs of a verification with compare=source, or with an incomplete replay."""

import dataclasses
from itertools import pairwise
from xml.etree import ElementTree

import pytest

from steps.backups.comparison.checksums import Checksum, TableChecksums
from steps.backups.comparison.differences import describe_rows
from steps.backups.dump_format.columns import Column
from steps.backups.dump_format.key_ranges import KeyRange
from steps.backups.dump_format.row_reader import TableSource
from steps.backups.scratch.records import Comparison, Difference, ReplayResult, dump_record, parse_record
from steps.cluster.model.resource import Cluster
from steps.core.errors import BadParameters
from steps.orchestration.schedules.start import annotated_parameters
from steps.orchestration.verification import page
from steps.runbooks.verify_backup.report import publish
from steps.runbooks.verify_backup.step import check_comparison
from tests.help.runbooks.verify_results import ORDER, judged
from workflows.verify_backup import build

COMPARING = dataclasses.replace(ORDER, binlogs=True, compare="source")
EQUAL = Comparison(server="demo-1", snapshots=("a:1-9",), tables=2, rows=300, expected=("Events: `s`.`e`.",))


def replayed(**changes):
    return ReplayResult(transactions=2, rpo_seconds=0.0, comparison=dataclasses.replace(EQUAL, **changes))


def cases(result):
    suite = ElementTree.fromstring(page.to_xml(result))
    return {case.get("name"): [(each.tag, each.get("message")) for each in case] for case in suite.iter("testcase")}


class NoBucket:
    def put(self, key, content):
        pass

    def delete(self, key):
        pass


@pytest.mark.parametrize(
    ("order", "replay", "verdict", "status", "message"),
    [
        (COMPARING, replayed(), "PASS", "equal", "equals demo-1: 2 tables with 300 rows"),
        (ORDER, None, "PASS", "not-requested", "compare=source was not set"),
        (COMPARING, replayed(differences=(Difference("table", "`s`.`t`", "differs"),)), "FAIL", "different", "`s`.`t`"),
        (COMPARING, replayed(uncompared=("`s`.`t`",), reason="DDL ran"), "INVALID", "partial", "`s`.`t`"),
        (COMPARING, replayed(snapshots=(), reason="No secondary."), "INVALID", "not-run", "No secondary."),
        (COMPARING, ReplayResult(problem="A gap."), "FAIL", "not-run", "archive cannot be replayed"),
        (COMPARING, ReplayResult(notes=("No archive continues it.",)), "INVALID", "not-run", "No archive continues"),
        (COMPARING, None, "INVALID", "not-run", "ended before the replay"),
        (dataclasses.replace(COMPARING, binlogs=False), None, "INVALID", "not-run", "has no binlog archive"),
    ],
)
def test_every_report_says_whether_the_comparison_ran(order, replay, verdict, status, message, tmp_path):
    result = judged(order, replay=replay and parse_record(ReplayResult, dump_record(replay), "replay.json"))
    outputs = publish(NoBucket(), "runs/1", result, tmp_path)
    assert (outputs.verdict, outputs.comparison, result.sound) == (verdict, status, True)
    assert bool(result.problems) == (verdict != "PASS")
    document = page.to_json(result)["comparison"]
    assert (document["status"], document["ran"]) == (status, not status.startswith("not-"))
    assert message in outputs.comparison_detail == document["detail"] and message in outputs.html.read_text()
    tags = {"equal": [], "different": ["failure"]}.get(status, ["skipped"])
    assert cases(result)["the recovered copy equals the source"] == [(tag, document["detail"]) for tag in tags]


@pytest.mark.parametrize(("method", "is_dump"), [("tiphys", True), ("physical", False)])
def test_report_mentions_chunks_and_a_separate_cluster_start_only_for_a_dump(method, is_dump):
    html = page.render(judged(dataclasses.replace(ORDER, method=method)))
    for text in ("every chunk was read back", "Matching chunks", "Cluster ready", "the last privilege"):
        assert (text in html) == is_dump, text


def test_reports_list_and_escape_all_differences():
    differences = tuple(Difference("table", f"`s`.`<b>{number}`", "is missing in the copy") for number in range(300))
    result = judged(COMPARING, replay=replayed(differences=differences))
    html = page.render(result)
    assert "differs from the source" in result.sentence and "There are 290 more" in result.problems[-1]
    assert "&lt;b&gt;299`" in html and "<b>299" not in html and EQUAL.expected[0] in html
    assert len(page.to_json(result)["comparison"]["differences"]) == 300
    assert cases(result)["table `s`.`<b>299` equals the source"] == [("failure", str(differences[-1]))]


@pytest.mark.parametrize("compare", ["backup", "source"])
def test_incomplete_replay_fails_and_names_the_objects(compare):
    replay = dataclasses.replace(replayed(), incomplete="table s.orders")
    result = judged(dataclasses.replace(COMPARING, compare=compare), replay=replay)
    assert result.outcome.value == "FAIL" and result.sentence.endswith("is incomplete")
    assert "table s.orders" in page.render(result) and "table s.orders" in page.to_json(result)["problems"][0]
    assert cases(result)["the binlog archive replays"] == [("failure", result.problems[0])]


@pytest.mark.parametrize(
    ("given", "message"),
    [
        (("objects", "source", None, 0), "mode=full"),
        (("full", "backup", None, 5), "only to compare=source"),
        (("full", "source", "other-1", 0), "not a server of demo"),
    ],
)
def test_contradictory_parameters_are_refused(given, message):
    with pytest.raises(BadParameters, match=message):
        check_comparison("demo", *given)


def test_the_annotation_turns_the_comparison_on():
    cluster = Cluster({"metadata": {"annotations": {"tiphys.dev/verify-backup": "compare=source rate-limit=20"}}})
    assert annotated_parameters(build().to_dict(), cluster) == {"compare": "source", "rate-limit": "20"}


@pytest.mark.parametrize(
    ("kind", "unequal", "ending"),
    [
        ("int", [], None),
        ("int", [0, 2, 3], ", with `id` up to 9, from 20"),
        ("int", [1], ", with `id` from 10 to 19"),
        ("int", [0, 1, 2, 3], ""),
        ("varchar", [1], ""),
    ],
)
def test_differing_key_ranges_are_named_only_for_integer_keys(kind, unequal, ending):
    key = (Column("id", kind, nullable=False, generated=False),)
    ranges = [KeyRange(low, high, inclusive=False) for low, high in pairwise([(), (10,), (20,), (30,), ()])]
    source, copy = (
        TableChecksums(
            TableSource("s", "t", key, key), [Checksum(keys, 1, at in changed, 8) for at, keys in enumerate(ranges)]
        )
        for changed in ([], unequal)
    )
    expected = "" if ending is None else f"has different values in the copy than on the source{ending}"
    assert describe_rows(source, copy, 4) == expected
    assert describe_rows(source, copy, 5).startswith("has 5 rows in the copy and 4 on the source")
