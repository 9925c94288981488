"""The text of each kind of notification."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any

from steps.clients.kube.api import Object
from steps.clients.kube.failures import describe, next_of
from steps.clients.kube.workflows import shutdown_of, supplied_parameters
from steps.cluster.model.origin import origin_of
from steps.core.advice import NEXT, Advice, check_cluster, loads
from steps.core.submission import form_url
from steps.orchestration.notify.message import ATTENTION, INFORMATION, MAX_FIELD, PROBLEM, RECOVERY, Message, one_line
from steps.orchestration.notify.run import Run, valid_name

_ADVICE = {
    2: "Correct the parameter or setting that the error names, and start the run again.",
    10: "A safety check refused the run. Remove the cause, and start the run again.",
    20: "Open the report to see which check or budget failed.",
    21: "The result says nothing about the cluster. Read the report, and repeat the run.",
    22: "Read the report, and check the cluster before you repeat the run.",
    30: "Follow the advice for each finding.",
    31: "Follow the advice for each finding.",
    40: "The result is incomplete. Read what the error lists before you rely on it.",
    75: "A dependency stayed unavailable through all retries. Start the run again when it is back.",
}
"""Advice for each exit code of :mod:`steps.core.errors`."""


@dataclass(frozen=True)
class Wording:
    """Builds the notification messages for one namespace.

    Attributes:
        ui: Address of the Argo UI. If it is empty, messages show commands instead of links.
        now: Current time, used for events that have no timestamp.
    """

    namespace: str
    ui: str
    now: str

    def command(self, words: str) -> str:
        return f"tiphys {words} -n {self.namespace}"

    def message(self, run: Run | None, key: str, level: str, title: str, what: str, **fields: str) -> Message:
        """Return a message with the cluster, time, origin and links of `run`."""
        values = {"at": self.now}
        if run is not None:
            values = {"at": run.finished or self.now, "cluster": run.cluster, **self._links(run)}
            # The origin is not a separate field, because an older release discards a queue with unknown fields.
            if origin := one_line(origin_of(run.workflow), 300):
                what = f"{one_line(what, MAX_FIELD - len(origin) - 1)} {origin}"
        texts: dict[str, Any] = {name: one_line(value) for name, value in (values | fields).items()}
        return Message(key, level, f"Tiphys: {title}", one_line(what), namespace=self.namespace, **texts)

    def _next(self, entry: Advice, said: str = "") -> str:
        """Format an entry of `next`. Only the reason is shortened, and it is omitted if it has been `said`."""
        why = "" if entry.reason in said else replace(entry, reason=one_line(entry.reason, 500)).explanation
        return self._with_form(f"{why} {entry.action(self.namespace)}", entry)

    def _with_form(self, text: str, entry: Advice) -> str:
        """Add the link to the prefilled form, unless it would be cut off."""
        url = form_url(entry, self.ui, self.namespace)
        linked = f"{text} # or in the Argo UI: {url}"
        return linked if url and one_line(linked).endswith(url) else text

    def _links(self, run: Run) -> dict[str, str]:
        if self.ui:
            page = f"{self.ui}/workflows/{self.namespace}/{run.name}"
            files = f"{self.ui}/artifact-files/{self.namespace}/workflows/{run.name}"
            return {"run": page, "report": run.report_node and f"{files}/{run.report_node}/outputs/report-html"}
        has_report = run.report_node or run.outputs.get("report")
        report = self.command(f"report {run.name}") if has_report else ""
        return {"run": self.command(f"logs {run.name}"), "report": report}

    def failure(self, run: Run, history: str = "") -> Message:
        """Build the message for a failed run. `history` is a text about earlier failures of the same kind."""
        shutdown, message = shutdown_of(run.workflow), str(run.status.get("message") or "")
        reasons = describe(run.failures, run.runbook)
        cause = reasons or message or "Argo gave no reason."
        code = run.failures[0].code if run.failures else None
        advice = _ADVICE.get(code or 0, "Read the logs of the run, remove the cause, and start the run again.")
        check = "Check the cluster"
        if valid_name(run.cluster):
            check += f" with: {check_cluster(run.cluster).command(self.namespace)}"
        if any(each.next for each in run.failures):
            advice = self._next(next_of(run.workflow, "Failed")[0], cause)
        if run.failures and run.failures[0].step == "drill-approval" and code == 10 and not shutdown:
            outcome, advice = "was not approved", "If the run is still wanted, start it again and approve it."
        elif shutdown == "Terminate":
            outcome, cause = "was terminated", "A user or a tool terminated it, so Argo skipped its cleanup."
            advice = f"reap undoes any changes that the run left behind. {check}"
        elif shutdown:
            outcome, cause, advice = "was stopped", "A user or a tool stopped it before it finished.", check
        elif code is None and "deadline" in f"{cause} {message}".lower():
            outcome, advice = "exceeded its deadline", f"Read the logs to see where the run was waiting. {check}"
        elif not run.nodes and run.finished and not run.status.get("offloadNodeStatusVersion"):
            outcome, advice = "could not start", "Correct the run or the installation, and submit the run again."
        elif (verdict := run.outputs.get("verdict")) in ("FAIL", "INVALID", "ABORTED"):
            outcome = f"ended with the verdict {verdict}"
            cause = cause if reasons else run.outputs.get("summary") or "The report gives the reason."
            advice = advice if reasons else _ADVICE[20]
        else:
            outcome = "failed"
        text = f"{run.outputs.get('warning', '')} The run {run.name} {outcome}. {history}"
        return self.message(run, run.key("failed"), PROBLEM, f"{run.title} {outcome}", text, why=cause, advice=advice)

    def recovery(self, run: Run, count: int, since: str) -> Message:
        state = "succeeded" if run.phase == "Succeeded" else "is working"
        text = f"The run {run.name} {state}, after {count} failed run{'s' * (count != 1)} since {since}."
        return self.message(run, run.key("failed"), RECOVERY, f"{run.title} works again", text)

    def success(self, run: Run) -> Message:
        results = [f"{name}: {run.outputs[name]}" for name in ("verdict", "backup", "summary") if run.outputs.get(name)]
        text = f"The run {run.name} succeeded{' (' + ', '.join(results) + ')' if results else ''}."
        return self.message(run, run.key("succeeded"), INFORMATION, f"{run.title} succeeded", text)

    def warning(self, run: Run) -> Message:
        """Build the message for a successful run that has the output `warning`."""
        text = f"{run.outputs['warning']} The run {run.name} succeeded."
        advice = "".join(self._next(entry) for entry in loads(run.outputs.get(NEXT, ""))[:1])
        return self.message(
            run, run.key("warning"), ATTENTION, f"{run.title} ended with a warning", text, advice=advice
        )

    def findings(self, run: Run, cluster: str, findings: Sequence[Object], history: str = "") -> Message:
        share = 900 // len(findings[:5])

        def joined(name: str) -> str:
            texts = dict.fromkeys(one_line(item.get(name) or "", share).rstrip(".") for item in findings[:5])
            return "; ".join(filter(None, texts))

        seen = "; ".join(one_line(f"{item.get('check')}: {item.get('seen')}", share) for item in findings[:5])
        more = f"; and {len(findings) - 5} more" if len(findings) > 5 else ""
        title = f"{len(findings)} critical finding{'s' * (len(findings) != 1)} on {cluster}"
        fields = {"cluster": cluster, "why": joined("means"), "advice": joined("run")}
        # The text of a finding may end in the middle of its command.
        for entry in loads(run.outputs.get(NEXT, "")):
            if entry.concerns(cluster):
                fields["advice"] = self._next(entry)
                break
        return self.message(run, f"critical/{cluster}", PROBLEM, title, f"{seen}{more}. {history}", **fields)

    def findings_ended(self, run: Run, cluster: str, checks: Sequence[str]) -> Message:
        text = f"The health check no longer reports these as critical: {', '.join(checks)}."
        title = f"no more critical findings on {cluster}"
        return self.message(run, f"critical/{cluster}", RECOVERY, title, text, cluster=cluster)

    def incident(self, run: Run) -> Message:
        level = PROBLEM if run.outputs.get("health") == "critical" else ATTENTION
        cause = valid_name(run.outputs.get("cause", ""))
        title = f"incident on {valid_name(run.cluster)}" + (f" ({cause})" if cause not in ("", "none") else "")
        reason = run.parameters.get("reason")
        fields = {
            "why": f"The report was started by: {reason}" if reason else "",
            "advice": run.outputs.get("advice", ""),
        }
        for entry in loads(run.outputs.get(NEXT, ""))[:1]:
            fields["advice"] = self._with_form(fields["advice"], entry)
        text = run.outputs.get("summary") or "An incident report was written."
        return self.message(run, f"incident/{valid_name(run.cluster)}", level, title, text, **fields)

    def auto_repair(self, run: Run) -> Message:
        level, result = {
            "healed": (RECOVERY, "has ended the incident"),
            "stopped": (PROBLEM, "has stopped"),
            "waiting": (ATTENTION, "needs an approval"),
        }.get(run.outputs.get("outcome", ""), (RECOVERY, "is no longer needed"))
        key, why = f"{run.template}/{valid_name(run.cluster)}", run.outputs.get("reasons", "")
        advice = "".join(self._next(entry, why) for entry in loads(run.outputs.get(NEXT, ""))[:1])
        return self.message(
            run, key, level, f"{run.title} {result}", run.outputs.get("summary", ""), why=why, advice=advice
        )

    def approval(self, run: Run, key: str, node: Object) -> Message:
        inputs = (node.get("inputs") or {}).get("parameters") or []
        question = " ".join(str(item.get("description") or "") for item in inputs).strip()
        answers = "".join(
            f" -p {name}={'YES' if 'YES' in allowed else '|'.join(allowed) or 'VALUE'}"
            for name, allowed in supplied_parameters(node).items()
        )
        advice = f"Answer in the Argo UI, or approve with: {self.command(f'resume {run.name}{answers}')}"
        text = f"The run {run.name} is waiting for an answer. {question}"
        cause = "The run does not continue without approval."
        title, at = f"{run.title} is waiting for approval", str(node.get("startedAt") or self.now)
        return self.message(run, key, ATTENTION, title, text, why=cause, advice=advice, at=at)

    def stuck(self, run: Run, since: str, reason: str, *, for_lock: bool) -> Message:
        advice = (
            f"Find the run that holds the lock, and stop it if it hangs: {self.command('runs')}"
            if for_lock
            else f"Check quotas, node capacity, the step image and Argo's controller: {self.command('doctor')}"
        )
        text = f"The run {run.name} has been pending since {since}."
        title = f"{run.title} is stuck in Pending"
        return self.message(run, run.key("pending"), ATTENTION, title, text, why=reason, advice=advice)
