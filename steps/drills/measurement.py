"""A drill's raw measurement, stored as one JSON file. It is the input of the verification, verdict and report.

Times are seconds since the measurement started, read from a monotonic clock. `started_at` is the wall-clock start time.
"""

import dataclasses
import gzip
import json
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from steps.clients.s3 import run_folder
from steps.cluster.state.topology import Member, View
from steps.core.declare import artifact, parameter
from steps.core.errors import BadParameters, StepError
from steps.core.log import log
from steps.core.outputs import outputs_folder
from steps.drills.faults.evidence import Evidence, FaultTarget, Proof, ServerProcess
from steps.drills.faults.samples import GroupSnapshot, MemberSample, PodSample, group_snapshots
from steps.drills.workload.attempts import Attempt, Outcome
from steps.drills.workload.clock import Stall
from steps.drills.workload.http_clients import Request
from steps.drills.workload.write_clients import ClientHistory, ClientRecord

SCHEMA = 1
"""File format version. Increment it if older releases would misread the file."""
FILE = "measurement.json.gz"
LOST_FILE = "measurement-lost.txt"
"""Uploaded instead of `FILE` if a fault was injected, but the pod that measured it was lost."""

STORED_NAMES = {
    "gaps": "holes",
    "initial_pod": "before",
    "injector_evidence": "witness",
    "other_targets": "also",
    "preferred_primary": "heir",
}
"""The original name of each renamed field. The JSON file keeps these names so that every release can read it."""
_FIELDS = {stored: name for name, stored in STORED_NAMES.items()}


@dataclass
class Measurement(ClientHistory):
    """The raw data that one drill recorded.

    Attributes:
        run: Workflow name, which also identifies the drill's test rows.
        expected: Number of servers in the cluster's spec.
        event: Past-tense description of the fault, such as "the primary was killed".
        plan: Description of the planned fault and its target.
        started_at: ISO 8601 time at which the measurement started.
        steady_from: Start of the steady state before the fault.
        injected_at: Start of the injection. None if no fault was injected.
        injected_until: Time at which the `inject` call returned.
        injection_error: Error raised by the `inject` call, if any.
        injector_evidence: Effect that the injection itself observed, if any.
        released_at: Time at which a fault with a duration was stopped. None for other faults, or if stopping failed.
        fault_ended: Evidence that the fault has ended. Empty if no fault was injected.
        still_acting: Reason why the fault may still be active after the drill. Empty if it has ended.
        undone: Changes that were rolled back immediately because the drill did not end with a recovery.
        proof: Proof that the fault took effect, if any.
        ended_at: Time at which the clients were stopped.
        end: How the observation ended: recovered, timeout, aborted or not-landed.
        end_reason: Explanation of `end`, for the report.
        members: Samples of each server's view of the group.
        pods: Pod state changes.
        stalls: Periods during which the measuring process did not run.
        latest_beat: Largest heartbeat delay of the measuring process, in seconds.
        gaps: Descriptions of any other problems with the measurement.
        settings: Cluster settings that affect recovery.
        versions: Versions of MySQL, the Router and Tiphys.
        evictions: For a node drain, one record per evicted pod. Times are seconds since the drain started.
        requests: HTTP requests to the application. Empty if no application was monitored.
        placement: For a node drain, the members that shared a node afterwards and the action taken
            (:mod:`steps.drills.faults.drain.spread`).
        ended_sessions: A sentence for each session that a switchover has ended.
    """

    run: str
    namespace: str
    cluster: str
    expected: int
    fault: str
    event: str
    plan: str
    parameters: dict[str, Any]
    started_at: str
    target: FaultTarget
    steady_from: float = 0.0
    injected_at: float | None = None
    injected_until: float | None = None
    injection_error: str = ""
    injector_evidence: str = ""
    released_at: float | None = None
    proof: Proof | None = None
    ended_at: float = 0.0
    end: str = ""
    end_reason: str = ""
    clients: list[ClientRecord] = field(default_factory=list)
    members: list[MemberSample] = field(default_factory=list)
    pods: list[PodSample] = field(default_factory=list)
    stalls: list[Stall] = field(default_factory=list)
    latest_beat: float = 0.0
    gaps: list[str] = field(default_factory=list)
    settings: dict[str, str] = field(default_factory=dict)
    versions: dict[str, str] = field(default_factory=dict)
    evictions: list[dict[str, Any]] = field(default_factory=list)
    placement: list[dict[str, Any]] = field(default_factory=list)
    fault_ended: str = ""
    still_acting: str = ""
    undone: list[str] = field(default_factory=list)
    requests: list[Request] = field(default_factory=list)
    ended_sessions: list[str] = field(default_factory=list)

    def snapshots(self) -> list[GroupSnapshot]:
        """Return the group's state over time, derived from the member samples."""
        return list(group_snapshots(self.cluster, self.expected, self.members))

    def evidence(self) -> Evidence:
        """Return all samples as `Evidence`. A fault must have been injected."""
        assert self.injected_at is not None
        return Evidence(
            self.injected_at,
            self.pods,
            self.members,
            self.snapshots(),
            self.injector_evidence,
            self.injected_until or 0.0,
        )


def _rounded(at: float | None) -> float | None:
    return None if at is None else round(at, 5)


def _slowed_to_json(client: ClientRecord) -> dict[str, Any]:
    periods = [[_rounded(start), _rounded(end)] for start, end in client.slowed]
    return {"slowed": periods} if periods else {}


def to_json(measurement: Measurement) -> dict[str, Any]:
    """Convert a measurement to JSON values. Identical group views are stored only once."""
    views: list[dict[str, Any]] = []
    index: dict[View, int] = {}

    def view_index(view: View | None) -> int | None:
        if view is None:
            return None
        if view not in index:
            index[view] = len(views)
            views.append(dataclasses.asdict(view))
        return index[view]

    shallow = {STORED_NAMES.get(f.name, f.name): getattr(measurement, f.name) for f in dataclasses.fields(measurement)}
    return {
        "schema": SCHEMA,
        **shallow,
        "target": _target_to_json(measurement.target),
        "proof": dataclasses.asdict(measurement.proof) if measurement.proof else None,
        "clients": [
            {
                "client": client.client,
                "kind": client.kind,
                "died": client.died,
                **_slowed_to_json(client),
                "attempts": [
                    [*a[:1], _rounded(a.start), _rounded(a.end), *a[3:6], _rounded(a.connected), a.late]
                    for a in client.attempts
                ],
            }
            for client in measurement.clients
        ],
        "members": [
            [s.pod, _rounded(s.start), _rounded(s.end), view_index(s.view), s.error, _rounded(s.server_started)]
            for s in measurement.members
        ],
        "pods": [list(sample) for sample in measurement.pods],
        "stalls": [dataclasses.asdict(stall) for stall in measurement.stalls],
        "requests": [[_rounded(r.start), _rounded(r.end), r.status, r.error] for r in measurement.requests],
        "views": views,
    }


def from_json(values: dict[str, Any]) -> Measurement:
    """Convert the output of `to_json` back to a measurement. Raise BadParameters for an unsupported schema."""
    values = dict(values)
    if (schema := values.pop("schema", None)) != SCHEMA:
        raise BadParameters(
            f"The measurement has schema version {schema}, but this release reads version {SCHEMA}. Use the Tiphys "
            "release that wrote it."
        )
    views = [
        View(view["own_id"], tuple(Member(**member) for member in view["members"]), view["writable"])
        for view in values.pop("views")
    ]
    proof = values.pop("proof")
    clients = [
        ClientRecord(
            client["client"],
            client["kind"],
            [Attempt(a[0], a[1], a[2], Outcome(a[3]), *a[4:]) for a in client["attempts"]],
            client["died"],
            [(start, end) for start, end in client.get("slowed", ())],
        )
        for client in values.pop("clients")
    ]
    members = [
        MemberSample(s[0], s[1], s[2], None if s[3] is None else views[s[3]], *s[4:]) for s in values.pop("members")
    ]
    return Measurement(
        **{
            **_by_field(values),
            "target": _target(values["target"]),
            "proof": Proof(**proof) if proof else None,
            "clients": clients,
            "members": members,
            "pods": [PodSample(*sample) for sample in values["pods"]],
            "stalls": [Stall(**stall) for stall in values["stalls"]],
            "requests": [Request(*request) for request in values.get("requests") or ()],
        }
    )


def _by_field(values: dict[str, Any]) -> dict[str, Any]:
    return {_FIELDS.get(name, name): value for name, value in values.items()}


def _target_to_json(target: FaultTarget) -> dict[str, Any]:
    values = {STORED_NAMES.get(name, name): value for name, value in dataclasses.asdict(target).items()}
    del values["preferred_pod"]  # The plan has it, and older releases reject an unknown key.
    return {**values, "also": [_target_to_json(other) for other in target.other_targets]}


def _target(values: dict[str, Any]) -> FaultTarget:
    initial_pod, router, process = PodSample(*values["before"]), values.get("router"), values.get("process")
    nested = {
        "initial_pod": initial_pod,
        "router": PodSample(*router) if router else None,
        "process": ServerProcess(**process) if process else None,
        "other_targets": tuple(_target(other) for other in values.get("also") or ()),
    }
    return FaultTarget(**{**_by_field(values), **nested})


def save(measurement: Measurement, path: Path) -> None:
    """Write a measurement as gzipped JSON."""
    path.write_bytes(gzip.compress(json.dumps(to_json(measurement), separators=(",", ":")).encode(), mtime=0))


def load(path: Path) -> Measurement:
    """Read a measurement from a gzipped JSON file. Raise BadParameters if the file does not contain one."""
    try:
        values = json.loads(gzip.decompress(path.read_bytes()))
    except (OSError, ValueError) as error:
        raise BadParameters(f"{path} is not a measurement file written by drill-measure: {error}") from error
    return from_json(values)


@dataclass(frozen=True)
class MeasureOutputs:
    """Outputs of the `drill-measure` and `drain-measure` steps."""

    end: str = parameter("How the observation ended: recovered, timeout, aborted or not-landed.")
    measurement: Path = artifact("Raw measurement data of the drill.", FILE, is_input=True)


def save_outputs(measurement: Measurement) -> MeasureOutputs:
    """Write a measurement into the outputs folder."""
    path = outputs_folder() / FILE
    save(measurement, path)
    if measurement.end == "aborted":
        keep(path)
    return MeasureOutputs(measurement.end, path)


def read_uploaded() -> Measurement | None:
    """Return the measurement that an earlier attempt of this step has uploaded, or None if none can be read."""
    try:
        content = run_folder.download(FILE)
    except StepError:
        return None
    return None if content is None else from_json(json.loads(gzip.decompress(content)))


def keep(path: Path) -> None:
    """Upload the measurement of an aborted drill directly to the bucket, where `drill-late-report` reads it.

    Argo would not save the file as an output artifact. It signals its executor and the step at the same time, so the
    executor collects the outputs while the step is still ending the fault and has not written the file yet
    (`signalContainers` in workflow/controller/pod/queue.go; observed with 4.1.2).
    """
    try:
        run_folder.upload(path)
    except (StepError, OSError) as error:
        log("measurement-upload-failed", why=f"{type(error).__name__}: {error}")
