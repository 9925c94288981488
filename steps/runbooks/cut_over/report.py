"""The result of a finished cut-over."""

from collections.abc import Sequence
from dataclasses import dataclass
from importlib.metadata import version
from pathlib import Path

from steps.clients.mysql.connection import ROUTER_RW_PORT
from steps.cluster.model.move_record import Move
from steps.core.advice import check_cluster, manual, offer
from steps.core.declare import artifact, parameter
from steps.core.outputs import outputs_folder
from steps.core.report.page import render
from steps.core.report.verdict import MARKS, Outcome
from steps.core.submission import form_link, submit
from steps.core.text import sentence, wrapped


@dataclass(frozen=True)
class CutOverOutputs:
    write_downtime_seconds: float | None = parameter(
        "Seconds for which neither side accepted writes. Empty if the cut-over failed before it opened the cluster.",
        is_global=True,
    )
    address: str = parameter("Host and port for the clients, once the cluster is open.", is_global=True)
    summary: str = parameter("The plan or the result.", is_global=True)
    html: Path | None = artifact("HTML report.", "report.html")


def report(move: Move, namespace: str, details: Sequence[str] = (), failure: str = "") -> CutOverOutputs:
    """Write the report, and offer the remaining steps. `failure` is the error of a run that opened the cluster."""
    address = f"{move.cluster}.{namespace}.svc:{ROUTER_RW_PORT}"
    result = f"{move.cluster} accepts writes at {address}, after {move.downtime:.1f} s without writes."
    advice = [
        manual(f"Connect the applications to {address}.", sentence(move.what_stays_read_only)),
        submit("backup", "Earlier backups have locked accounts and disabled events.", cluster=move.cluster),
        *move.remove_access(namespace),
    ]
    verdict = Outcome.PASS
    if failure:
        verdict = Outcome.FAIL
        result = f"{move.cluster} was opened at {address}, but the cut-over failed. {failure}"
        advice.insert(0, check_cluster(move.cluster, result))
    offer(*advice)
    frame = {
        "verdict": verdict.value,
        "mark": MARKS[verdict],
        "sentence": result,
        "tiles": (),
        "form_link": form_link,
        "program": version("tiphys"),
    }
    content = {"cluster": move.cluster, "namespace": namespace, "details": details, "advice": advice}
    html = outputs_folder() / "report.html"
    html.write_text(render(Path(__file__).with_name("report.html.j2"), {**frame, **content}), encoding="utf-8")
    summary = "\n".join(line for text in (result, *details) for line in wrapped(text))
    return CutOverOutputs(move.downtime, address, summary, html)
