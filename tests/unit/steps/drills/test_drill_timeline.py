"""Tests of the failover timeline, and of the check that each fault took effect."""

import math
from dataclasses import replace
from pathlib import Path

import pytest

from steps.core.errors import BadParameters
from steps.drills.abort_limits import AbortLimits
from steps.drills.faults.evidence import Evidence, Proof, first_effect, left_group_at
from steps.drills.faults.registry import FAULTS
from steps.drills.faults.samples import MemberSample, PodSample, group_snapshots, pod_sample
from steps.drills.measurement import from_json, load, save, to_json
from steps.drills.options import DrillParameters
from steps.drills.report import timeline as timeline_module
from steps.drills.report.page import render, rows
from steps.drills.report.result import evaluate
from steps.drills.report.timeline import NEVER_LOST, Moment, bands, phases, timeline
from steps.drills.workload.attempts import Outcome, last_acknowledged, outcome_of_error, steady_since, unsteady
from tests.help.drills import story
from tests.help.drills.story import measurement, replace_pod, verified


def test_timeline_contains_every_event_of_a_crash() -> None:
    m = measurement()
    found = timeline(m.target, m.evidence(), m.proof, m.of_kind("write"))
    expected = {
        "injected": story.FAULT_AT,
        "landed": story.FAULT_AT + 0.1,
        "unreachable": story.UNREACHABLE_AT,
        "left": story.EXPELLED_AT,
        "elected": story.EXPELLED_AT,
        "routed": story.BACK_AT,
        "first-write": story.BACK_AT,
        "whole": story.WHOLE_AT,
    }
    for key, at in expected.items():
        assert found.at(key) == pytest.approx(at, abs=0.15), key
    lengths = {phase.key: phase.length for phase in found.phases}
    assert sum(lengths.values()) == pytest.approx(story.WHOLE_AT - story.FAULT_AT, abs=0.15)
    assert all(length >= 0 for length in lengths.values())


def test_acknowledged_write_dates_an_election_that_samples_missed() -> None:
    m = measurement()
    late = [sample for sample in m.members if not story.EXPELLED_AT <= sample.end < story.BACK_AT + 1]
    evidence = Evidence(story.FAULT_AT, m.pods, late, list(group_snapshots("demo", 3, late)))
    found = timeline(m.target, evidence, m.proof, m.of_kind("write"))
    assert found.at("elected") == pytest.approx(story.BACK_AT, abs=0.05)


def test_timeline_has_no_recovery_while_a_member_is_recovering() -> None:
    m = measurement(members=[s for s in story.member_samples() if s.end < story.WHOLE_AT])
    assert timeline(m.target, m.evidence(), m.proof, m.of_kind("write")).at("whole") is None


def test_phases_are_sorted_by_time_and_omit_missing_events() -> None:
    moments = [
        Moment("injected", "", 1.0),
        Moment("landed", "", 1.5),
        Moment("unreachable", "", None),
        Moment("elected", "", 3.0),
        Moment("whole", "", 2.0),
    ]
    assert [(p.key, p.start, p.end) for p in phases(moments)] == [
        ("landed", 1.0, 1.5),
        ("whole", 1.5, 2.0),
        ("elected", 2.0, 3.0),
    ]


def test_every_event_has_a_color_in_the_report() -> None:
    page = (Path(timeline_module.__file__).parent / "report.html.j2").read_text("utf-8")
    assert [key for key in ("injected", *timeline_module.PHASE_TITLES) if f".c-{key}" not in page] == []


def test_bands_cover_each_member_without_gaps() -> None:
    m = measurement()
    found = bands(m.snapshots(), story.PODS, story.END)
    assert [band.state for band in found["uuid-a"]] == ["PRIMARY", "UNREACHABLE", "ABSENT", "RECOVERING", "SECONDARY"]
    assert [band.state for band in found["uuid-b"]] == ["SECONDARY", "PRIMARY"]
    for row in found.values():
        assert all(item.end == other.start for item, other in zip(row, row[1:], strict=False))
        assert row[-1].end == story.END


def test_bands_show_unknown_for_missing_samples() -> None:
    m = measurement(members=[s for s in story.member_samples() if not 6.0 < s.end < 8.0])
    row = bands(m.snapshots(), ["uuid-b"], story.END)["uuid-b"]
    assert "UNKNOWN" in [band.state for band in row]


def test_crash_is_proven_by_a_new_process_and_a_member_that_left() -> None:
    m = measurement()
    proof = FAULTS["crash"].proof(m.target, m.evidence())
    assert proof is not None and "restartCount changed from 0 to 1" in proof.text
    assert proof.at == pytest.approx(story.FAULT_AT + 0.1, abs=0.05)
    same_container = measurement(pods=m.pods[:1])
    by_uptime = FAULTS["crash"].proof(m.target, same_container.evidence())
    assert by_uptime is not None and "mysqld in demo-0 restarted" in by_uptime.text


def in_back_off(ended: str, last: str = "c1", restarts: int = 3) -> dict[str, object]:
    """Return a pod in CrashLoopBackOff. `ended` is the container ID in `lastState`, and `last` is the current one."""
    status = {
        "name": "mysql",
        "containerID": last,
        "restartCount": restarts,
        "state": {"waiting": {"reason": "CrashLoopBackOff"}},
        "lastState": {"terminated": {"containerID": ended, "exitCode": 137, "reason": "Error"}},
    }
    return {"metadata": {"name": "demo-0", "uid": "uid-1"}, "status": {"containerStatuses": [status]}}


def test_crash_is_proven_by_a_terminated_container_in_back_off() -> None:
    m = measurement()
    before = story.replace_pod(m.target.initial_pod, restarts=3, ended="c0", exit_code=137)
    target = replace(m.target, initial_pod=before)
    dead = [s for s in m.members if not (s.pod == "demo-0" and s.end > story.FAULT_AT)]

    def proof(*pods: PodSample, members: list[MemberSample] = dead) -> Proof | None:
        evidence = Evidence(story.FAULT_AT, [before, *pods], members, list(group_snapshots("demo", 3, members)))
        return FAULTS["crash"].proof(target, evidence)

    waiting = pod_sample(4.3, in_back_off("c1"))
    found = proof(waiting)
    assert found is not None and "terminated with exit code 137 and had not yet restarted" in found.text
    assert found.seen_at == pytest.approx(story.UNREACHABLE_AT, abs=0.15), (
        "the proof is complete once the member has also left"
    )
    terminated = in_back_off("c1")
    terminated["status"]["containerStatuses"][0]["state"] = {"terminated": {"containerID": "c1", "exitCode": 137}}  # type: ignore[index]
    assert proof(pod_sample(4.3, terminated)) is not None

    assert proof() is None, "a missing member alone could be a network failure"
    assert proof(pod_sample(4.3, in_back_off("c0"))) is None, "an earlier container terminated"
    assert proof(pod_sample(4.3, in_back_off("c9"))) is None, "an unknown container terminated"
    assert proof(pod_sample(3.9, in_back_off("c1"))) is None, "it ended before the fault"
    assert proof(replace_pod(waiting, uid="uid-2")) is None, "another pod's container"
    nameless = in_back_off("")
    assert pod_sample(4.3, nameless).exit_code is None and proof(pod_sample(4.3, nameless)) is None
    calm = [s._replace(start=s.start + 4.1, end=s.end + 4.1) for s in story.member_samples(story.FAULT_AT - 0.2)]
    assert proof(waiting, members=calm) is None, "the member is still in the group"


def test_no_proof_unless_something_changed_and_the_member_left() -> None:
    m = measurement()
    calm = [s for s in story.member_samples(story.FAULT_AT - 0.2)]
    never_left = [s._replace(start=s.start + 4.1, end=s.end + 4.1) for s in calm]
    restarted = Evidence(story.FAULT_AT, m.pods, never_left, list(group_snapshots("demo", 3, never_left)))
    assert left_group_at(m.target, restarted) is None
    assert FAULTS["crash"].proof(m.target, restarted) is None
    nothing = Evidence(story.FAULT_AT, m.pods[:1], never_left, restarted.snapshots)
    for fault in FAULTS.values():
        assert fault.proof(m.target, nothing) is None, fault.name
    assert first_effect(m.target, nothing) is None


def test_unready_pod_is_not_proof() -> None:
    m = measurement(pods=[])
    unready = story.replace_pod(m.target.initial_pod, at=6.0, ready=False)
    calm = [s._replace(server_started=None) for s in m.members]
    evidence = Evidence(story.FAULT_AT, [unready], calm, m.snapshots())
    assert left_group_at(m.target, evidence) is not None
    assert FAULTS["crash"].proof(m.target, evidence) is None
    assert FAULTS["delete-pod"].proof(m.target, evidence) is None


def test_pod_deletion_is_proven_by_a_new_uid_and_not_by_a_restart() -> None:
    m = measurement()
    assert FAULTS["delete-pod"].proof(m.target, m.evidence()) is None, "a container restart is not a pod deletion"
    replaced = measurement(pods=[*m.pods, story.replace_pod(m.pods[0], at=7.0, uid="uid-2")])
    proof = FAULTS["delete-pod"].proof(m.target, replaced.evidence())
    assert proof is not None and "uid-2" in proof.text


def test_switchover_is_proven_by_the_new_primary() -> None:
    m = measurement()
    proof = FAULTS["switchover"].proof(m.target, m.evidence())
    assert proof is not None and "from demo-0 to demo-1" in proof.text


def test_measurement_round_trips_and_invalid_files_are_rejected(tmp_path: Path) -> None:
    m = measurement()
    path = tmp_path / "m.json.gz"
    save(m, path)
    again = load(path)
    assert to_json(again) == to_json(m)
    assert again.writes(Outcome.ACKNOWLEDGED) == m.writes(Outcome.ACKNOWLEDGED)
    assert again.target == m.target and again.proof == m.proof
    path.write_bytes(b"no gzip")
    with pytest.raises(BadParameters, match="not a measurement"):
        load(path)
    with pytest.raises(BadParameters, match="schema version 99"):
        from_json({**to_json(m), "schema": 99})


def test_error_is_classified_as_refused_or_in_doubt() -> None:
    assert outcome_of_error(2003, sent=False, from_server=False) is Outcome.REFUSED
    assert outcome_of_error(2013, sent=True, from_server=False) is Outcome.IN_DOUBT
    assert outcome_of_error(1290, sent=True, from_server=True) is Outcome.REFUSED
    assert outcome_of_error(1290, sent=True, from_server=False) is Outcome.IN_DOUBT
    # Error 3100: the primary rolled back, but may already have sent the transaction to the other members.
    assert outcome_of_error(3100, sent=True, from_server=True) is Outcome.IN_DOUBT


def test_steady_requires_recent_success_of_every_client() -> None:
    m = measurement()
    clients = [[a for a in attempts if a.end is not None and a.end < 3.9] for attempts in m.of_kind("write")]
    since = steady_since(clients, 3.9)
    assert since == pytest.approx(1.01, abs=0.01)
    assert steady_since(clients, 6.0) is None, "no response for two seconds"
    assert steady_since([*clients, []], 3.9) is None, "one client has not started"
    failing = [[a for a in attempts if a.end is not None and a.end < 5.0] for attempts in m.of_kind("write")]
    since = steady_since(failing, 5.0)
    assert since is not None and since > 4.9
    assert "error 2003" in unsteady(failing, 1.0, 5.0)


def test_abort_limits_trigger_without_quorum_or_primary() -> None:
    snapshots = measurement().snapshots()
    limits = AbortLimits(quorum_seconds=30.0, primary_seconds=90.0)
    for item in snapshots:
        limits.update_group(item)
    assert limits.exceeded_limit(story.END, story.END) == ""
    gone = snapshots[-1]._replace(at=30.0, topology=snapshots[0].topology.__class__("demo", 3))
    limits.update_group(gone)
    assert limits.exceeded_limit(60.0, 180.0) == ""
    assert "no quorum for 31 s (limit 30 s)" in limits.exceeded_limit(61.0, 180.0)
    headless = replace(snapshots[-1].topology, primary=None)
    limits.update_group(snapshots[-1]._replace(at=61.0, topology=headless))
    assert limits.exceeded_limit(120.0, 180.0) == "", "quorum is restored"
    assert "no primary for 91 s (limit 90 s)" in limits.exceeded_limit(121.0, 180.0)
    assert "when the recovery timeout expired" in limits.exceeded_limit(110.0, 110.0)
    limits.update_group(snapshots[-1])
    assert limits.exceeded_limit(500.0, 180.0) == ""


def test_write_downtime_limit_applies_except_to_outage_faults() -> None:
    def limit(outage: bool = False, **given: float) -> float:
        return AbortLimits.of(DrillParameters(**given), outage=outage).writes_seconds  # type: ignore[arg-type]

    assert limit(max_write_downtime_seconds=5.0) == 120.0, "the minimum limit"
    assert limit(max_write_downtime_seconds=60.0) == 240.0, "the limit grows with the budget"
    assert limit(outage=True) == math.inf
    assert limit(abort_write_downtime_seconds=7.0) == limit(True, abort_write_downtime_seconds=7.0) == 7.0

    m = measurement()
    cut = [[a for a in attempts if a.end is not None and a.end < 10.0] for attempts in m.of_kind("write")]
    last = last_acknowledged(cut)
    assert last == pytest.approx(story.FAULT_AT, abs=0.05), "refused writes are ignored"
    assert last_acknowledged([[], []]) is None
    limits = AbortLimits(writes_seconds=7.0, outage=True)
    assert limits.exceeded_limit(1000.0, 180.0) == "", "nothing was injected yet"
    limits.update_writes(last, story.FAULT_AT + 0.5)
    assert limits.exceeded_limit(story.FAULT_AT + 7.4, 180.0) == "", "counted from the fault"
    assert "no write was acknowledged for 8 s (limit 7 s)" in limits.exceeded_limit(story.FAULT_AT + 8.0, 180.0)
    limits.update_writes(story.FAULT_AT + 5.0, story.FAULT_AT + 0.5)
    assert limits.exceeded_limit(story.FAULT_AT + 8.0, 180.0) == ""


def test_switchover_keeps_redundancy_and_takes_effect_at_the_election() -> None:
    samples = []
    for sample in story.member_samples():
        server = next(server for server, pod in story.PODS.items() if pod == sample.pod)
        primary = "uuid-a" if sample.end < story.FAULT_AT + 0.5 else "uuid-b"
        samples.append(sample._replace(view=story.view(server, dict.fromkeys(story.PODS, "ONLINE"), primary)))
    m = measurement(fault="switchover", members=samples)
    proof = FAULTS["switchover"].proof(m.target, m.evidence())
    assert proof is not None
    late = replace(proof, at=proof.at + 0.2)
    found = timeline(m.target, m.evidence(), late, m.of_kind("write"))
    assert found.at("whole") is None and found.at("left") is None
    assert found.at("landed") == found.at("elected") == pytest.approx(story.FAULT_AT + 0.6, abs=0.15)
    page = render(evaluate(m, verified(m)))
    assert NEVER_LOST in page and ">kept<" in page
    assert "full redundancy" not in page.partition("Not observed")[2].partition("</p>")[0]
    numbers = [row.number for row in rows(evaluate(m, verified(m)))]
    assert numbers == list(range(1, len(numbers) + 1))


def test_deleted_pod_that_a_finalizer_keeps_proves_the_fault_once_its_server_has_exited() -> None:
    m = measurement()
    terminating = m.target.initial_pod._replace(at=m.evidence().injected_at + 1, deleting=True)
    exited = terminating._replace(ended=terminating.container, exit_code=0)
    assert FAULTS["delete-pod"].proof(m.target, replace(m.evidence(), pods=[terminating])) is None
    assert FAULTS["delete-pod"].proof(m.target, replace(m.evidence(), pods=[terminating, exited]))
