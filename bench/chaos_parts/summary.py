"""Summarizes the rounds of the chaos benchmark for its final JSON line."""

import statistics
from collections import Counter
from collections.abc import Iterable
from dataclasses import asdict
from typing import Any

from chaos_parts.rounds import GENTLE, Round


def summary(rounds: Iterable[Round], seed: int) -> dict[str, Any]:
    rounds = list(rounds)
    hit = [result for result in rounds if result.kind != GENTLE]
    undisturbed = [result for result in rounds if result.kind == GENTLE]
    slowest = sorted((result.clean_after for result in hit if result.clean_after is not None), reverse=True)
    return {
        "bench": "chaos",
        "commits": Counter(result.commit for result in rounds),
        "seed": seed,
        "rounds": Counter(result.kind for result in rounds),
        "drills": Counter(f"{result.kind} {result.drill}" for result in rounds),
        "hit": Counter(f"{result.kind} {result.hit.partition(':')[0]}" for result in hit),
        "left_to_the_reaper": sum(bool(result.left) for result in hit),
        "seconds_until_clean": {"median": statistics.median(slowest), "worst": slowest[0]} if slowest else None,
        "undisturbed": {
            name: _figures([run for run in undisturbed if run.drill == name]) for name in _names(undisturbed)
        },
        "failures": [asdict(result) for result in rounds if result.failures],
    }


def _names(rounds: Iterable[Round]) -> list[str]:
    return list(dict.fromkeys(result.drill for result in rounds))


def _figures(rounds: list[Round]) -> dict[str, Any]:
    reported = [result.outputs.get("write-downtime-seconds") for result in rounds]
    downtimes = [float(text) for text in reported if text]
    lost = [result.outputs.get("lost-writes") for result in rounds]
    return {
        "drills": len(rounds),
        "verdicts": Counter(result.outputs.get("verdict") or "none" for result in rounds),
        "lost_writes": sum(int(text) for text in lost if text),
        "lost_writes_unknown": sum(not text for text in lost),
        "write_downtime_seconds": (
            {"median": statistics.median(downtimes), "worst": max(downtimes)} if downtimes else None
        ),
    }
