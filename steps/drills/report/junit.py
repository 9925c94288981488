"""Formats a drill's result as JUnit XML, with one test case per budget, for display in CI systems."""

from steps.core.report.junit import Suite
from steps.core.report.verdict import Outcome
from steps.drills.report.result import Result


def to_xml(result: Result) -> bytes:
    """Return the content of report.xml.

    An exceeded budget is a failure. The cause of an INVALID or ABORTED verdict is an error, and the checks that cannot
    be evaluated in that case are skipped.
    """
    m, v = result.measurement, result.verification
    inconclusive = result.verdict.outcome in (Outcome.INVALID, Outcome.ABORTED)
    budget, allowed = m.parameters["max_write_downtime_seconds"], m.parameters["max_lost_writes"]
    name = f"failover-drill.{m.cluster}.{m.fault}"
    suite = Suite(name, m.started_at, m.ended_at)

    def case(title: str, seconds: float, failure: str, kind: str = "failure", *, skipped: bool = False) -> None:
        skip_reason = result.verdict.sentence if skipped else ""
        suite.case(title, seconds, failure, type=result.verdict.outcome, kind=kind, skipped=skip_reason)

    landed = "" if m.proof else f"no proof that the fault took effect: {m.end_reason}"
    case("the fault landed", 0.0, landed, "error")
    stopped = m.end_reason if m.end == "aborted" else ""
    case("the drill came to its end", m.ended_at, stopped, "error")
    gap = result.verdict.sentence if result.verdict.outcome is Outcome.INVALID and m.proof else ""
    case("the measurement has no hole", 0.0, gap, "error")
    longest = result.writes.longest
    too_long = f"writes stopped for {longest:.3f} s, the budget is {budget} s" if longest > budget else ""
    case(f"writes stop for at most {budget:g} s", longest, "" if inconclusive else too_long, skipped=inconclusive)
    if result.app and (app_budget := m.parameters.get("max_app_downtime_seconds")) is not None:
        title = f"the application is unavailable for at most {app_budget:g} s"
        case(
            title, result.app.downtime.longest, "" if inconclusive else result.verdict.app_failure, skipped=inconclusive
        )
    lost = f"{result.lost} acknowledged writes lost, {allowed} allowed" if result.lost > allowed else ""
    case(f"at most {allowed} acknowledged writes are lost", 0.0, lost, skipped=v is None)
    if v and v.diverged:
        case("the members agree", 0.0, v.divergence_report)
    degraded = m.end_reason if m.end == "timeout" else "; ".join(v.unchecked) if v else ""
    case("redundancy comes back", 0.0, "" if inconclusive else degraded, skipped=inconclusive)
    return suite.to_xml()
