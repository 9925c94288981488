"""Runs one round of the chaos benchmark: starts a drill, disrupts it and checks for leftovers."""

import random
import subprocess
import time
from dataclasses import asdict, dataclass, field
from pathlib import Path

from chaos_parts.drills import FEW_CLIENTS, Drill, spread
from chaos_parts.platform import Platform, Stuck
from chaos_parts.processes import hold_down, kill, victims
from chaos_parts.traces import Traces, dump
from steps.core.errors import StepError
from steps.core.polling import poll

PERIOD_SECONDS = 300.0
"""Interval of the `reap` CronWorkflow."""
AWAY_SECONDS = 6.0
TRIES = 6
"""Maximum number of attempts per round. A round is retried if its drill finishes before it can be disrupted."""
GENTLE = "repeat"
"""The `kind` of a benchmark round in which the drill runs without disruption."""


@dataclass
class Round:
    """One benchmark round and its result.

    Attributes:
        kind: One of kill, stop, terminate, delete, away or repeat.
        number: Starts at 1 for each kind.
        share: Planned time of the disruption, as a fraction of the drill's usual duration.
        moment: Actual time of the disruption, in seconds after submission.
        hit: The disrupted step and the last event that it had logged.
        ended: Final phase of the run.
        took: Seconds from submission to the end of the run.
        left: Leftovers at the end of the run, before any reaper ran.
        reaper: Final phase of the reaper, if one was needed.
        clean_after: Seconds from the end of the run until no leftovers remained.
        failures: The problems found. Empty if the round passed.
    """

    kind: str
    number: int
    drill: str
    seed: int
    run: str = ""
    share: float = 0.0
    moment: float = 0.0
    hit: str = ""
    ended: str = ""
    took: float = 0.0
    left: list[str] = field(default_factory=list)
    reaper: str = ""
    clean_after: float | None = None
    outputs: dict[str, str] = field(default_factory=dict)
    failures: list[str] = field(default_factory=list)
    commit: str = ""

    def line(self) -> str:
        head = f"{self.kind:9} {self.number:3} {self.drill:18} {self.run:24}"
        if self.kind == GENTLE:
            details = " ".join(
                f"{key}={self.outputs.get(key) or '?'}" for key in ("verdict", "lost-writes", "write-downtime-seconds")
            )
        else:
            details = (
                f"at {self.moment:5.1f} s {self.hit:44} left {len(self.left)}, reaper {self.reaper or 'not needed'}"
            )
        clean = "never" if self.clean_after is None else f"{self.clean_after:.1f} s"
        failed = f"  FAILED: {'; '.join(self.failures)}" if self.failures else ""
        return (
            f"{time.strftime('%H:%M:%S')} {head} {details}; {self.ended} after {self.took:.0f} s, clean {clean}{failed}"
        )


class TooLate(Exception):
    """The drill finished after `took` seconds, before the time chosen for the disruption."""

    def __init__(self, took: float) -> None:
        super().__init__(took)
        self.took = took


class Bench:
    """Runs benchmark rounds against one platform. If a round fails, the platform's state is saved in `dumps`."""

    def __init__(self, platform: Platform, seed: int, dumps: Path) -> None:
        self._platform, self._seed, self._dumps = platform, seed, dumps
        self._traces, self._commit = Traces(platform), commit()
        self.durations: dict[str, float] = {}
        self._clean_now = False

    def disturbed(self, kind: str, number: int, drill: Drill) -> Round:
        """Run a drill and disrupt it after a random fraction of its last measured duration."""
        for attempt in range(TRIES):
            rng = random.Random(f"{self._seed}/{kind}/{number}/{attempt}")
            share = rng.random() if kind != "away" else 0.0
            result = Round(kind, number, drill.name, self._seed, share=round(share, 4))
            try:
                return self._round(result, drill, share * self.durations[drill.name], rng)
            except TooLate as late:
                # The drill ended before it was disrupted, so use its actual duration to time the next attempt.
                self.durations[drill.name] = late.took
        result.failures.append(f"the drill finished before the chosen time in all {TRIES} attempts")
        return result

    def undisturbed(self, number: int, drill: Drill) -> Round:
        """Run a drill without disrupting it. The drill must pass and clean up after itself without help from `reap`."""
        result = self._round(Round(GENTLE, number, drill.name, self._seed), drill, None, random.Random(0))
        if not result.failures:
            self.durations[drill.name] = result.took
        return result

    def _round(self, result: Round, drill: Drill, moment: float | None, rng: random.Random) -> Round:
        platform, result.commit = self._platform, self._commit
        try:
            if not self._clean_now:
                platform.until("no leftovers before the round", lambda: not self._traces.of(), pause=0.5)
            self._clean_now = False
            if drill.drains:
                spread(platform)
            began = time.monotonic()
            parameters = {**drill.parameters, **(FEW_CLIENTS if moment is not None else {})}
            result.run = platform.submit(drill.template, {"cluster": platform.cluster, **parameters})
            if moment is not None:
                while time.monotonic() < began + moment:
                    time.sleep(min(0.5, max(0.0, began + moment - time.monotonic())))
                    if platform.over(result.run):
                        raise TooLate(time.monotonic() - began)
                result.hit = self._disturb(result, began, rng)
                result.moment = round(time.monotonic() - began, 2)
            platform.until(f"{result.run} ends", lambda: platform.over(result.run))
            ended = time.monotonic()
            result.ended, result.took = platform.phase(result.run), round(ended - began, 2)
            result.outputs = platform.outputs(result.run)
            self._clean(result, ended)
        except (Stuck, StepError) as error:
            result.failures.append(str(error))
        if result.failures:
            where = dump(
                platform, self._dumps / f"{result.kind}-{result.number}-{result.run}", result.run, asdict(result)
            )
            result.failures.append(f"see {where}")
        return result

    def _disturb(self, result: Round, began: float, rng: random.Random) -> str:  # noqa: C901
        """Disrupt the run, and return a description of the step that was running at the time."""
        platform, kind, run = self._platform, result.kind, result.run
        if kind == "away":
            while not (found := [process for process in victims(platform, run) if process.step == "drill-undo"]):
                if platform.over(run):
                    raise TooLate(time.monotonic() - began)
                time.sleep(0.05)
            return f"{found[0].step}: API server killed {hold_down(platform, 'apiserver', AWAY_SECONDS)} times"
        if kind != "kill":
            found = victims(platform, run)
            if platform.over(run):
                raise TooLate(time.monotonic() - began)
            if kind == "delete":
                platform.kube.delete("workflows", run)
            else:
                platform.tiphys(kind, run)
            return f"{found[0].step}: {found[0].after}" if found else "between two steps"
        waited = ""
        while True:
            if found := victims(platform, run):
                victim = rng.choice(found)
                if kill(platform, victim):
                    return f"{waited}{victim.step}: {victim.after or 'starting'}"
            elif platform.over(run):
                raise TooLate(time.monotonic() - began)
            else:
                waited = "before "  # No step was running, so kill the next step when it starts.
                time.sleep(0.02)

    def _clean(self, result: Round, ended: float) -> None:
        """Check for leftover resources. If there are any, run `reap` and wait until they are gone."""
        platform = self._platform
        result.left = left = self._traces.of(result.run)
        if (lost := result.outputs.get("lost-writes") or "0") != "0":
            result.failures.append(f"the drill reported {lost} lost acknowledged writes")
        if result.kind == GENTLE:
            verdict = result.outputs.get("verdict")
            result.failures += [f"verdict {verdict or 'none'}"] if verdict != "PASS" else []
            result.failures += [f"an undisturbed drill left: {'; '.join(left)}"] if left else []
        elif left:
            reaper = platform.reap()
            platform.until(f"{reaper} ends", lambda: platform.over(reaper))
            result.reaper = platform.phase(reaper)
            left = self._traces.of(result.run)
        if left:
            for _ in poll(PERIOD_SECONDS - (time.monotonic() - ended), interval=0.5):
                if not (left := self._traces.of(result.run)):
                    break
        if left:
            result.failures.append(f"left after {PERIOD_SECONDS:.0f} s: {'; '.join(left)}")
        else:
            result.clean_after = round(time.monotonic() - ended, 1)
            self._clean_now = True


def commit() -> str:
    """Return the commit of this work tree."""
    command = ["git", "-C", str(Path(__file__).parent), "describe", "--always", "--dirty", "--abbrev=12", "--exclude=*"]
    return subprocess.run(command, capture_output=True, text=True).stdout.strip()
