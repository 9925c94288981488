"""Adds to the summary of a change what it has cost the clients, and what its earlier attempts did."""

from collections.abc import Sequence

from steps.cluster.locks.history import History
from steps.cluster.operations.switching.rules import LONG_PAUSE_SECONDS
from steps.core.text import format_duration, wrapped


def complete_summary(summary: str, history: History, earlier_actions: Sequence[str]) -> str:
    """Return a summary with a long pause before it, and with the ended sessions and interruptions after it."""
    notes = history.ended_sentences()
    for seconds in history.interruptions:
        notes.append(f"The run was interrupted for at most {format_duration(seconds)}, and then resumed.")
    if earlier_actions:
        notes.append(f"Earlier attempts: {'; '.join(earlier_actions)}.")
    if history.interruptions and history.write_downtime is not None:
        notes.append(
            f"The longest write downtime was at least {history.write_downtime:.1f} s. That is a lower bound, because "
            "no test client ran during the interruption."
        )
    lines = [*wrapped(_long_pause(history)), summary, *(line for note in notes for line in wrapped(note))]
    return "\n".join(filter(None, lines))


def _long_pause(history: History) -> str:
    is_complete = history.write_downtime is not None and not history.interruptions
    measured = history.write_downtime or 0.0
    seconds = measured if is_complete else max(measured, history.pause_seconds)
    if seconds <= LONG_PAUSE_SECONDS:
        return ""
    precision = ""
    if history.interruptions:
        precision = "at least "
    elif not is_complete:
        precision = "about "
    cause = history.pause_cause or "the cause was not recorded before the run was interrupted"
    return f"Warning: writes stopped for {precision}{seconds:.1f} s: {cause}."
