"""Counts what histories have done, so that a run in which everything was refused does not look like a good one."""

from collections import Counter


class Tally:
    def __init__(self):
        self.histories = 0
        self.rows = 0
        self.moves = Counter()
        self.runs = Counter()
        self.succeeded = Counter()
        self.abandoned = []
        self.crashes = []

    def add(self, history):
        self.histories += 1
        self.rows += history.ledger.acknowledged_rows
        self.moves.update(type(move).__name__ for move in history.moves)
        self.runs.update(result.template for result in history.runs.results)
        self.succeeded.update(result.template for result in history.runs.results if result.has_succeeded)
        self.abandoned += history.runs.abandoned
        self.crashes += [line for result in history.runs.results for line in result.crashes]

    def __str__(self):
        moves = ", ".join(f"{count} {name}" for name, count in self.moves.most_common())
        runs = ", ".join(f"{self.succeeded[name]} of {count} {name}" for name, count in self.runs.most_common())
        lines = [
            f"{self.histories} histories with {self.moves.total()} moves: {moves}",
            f"Acknowledged rows: {self.rows}",
            f"Runs that succeeded: {runs}",
            f"Runs that were terminated because they did not end: {', '.join(self.abandoned) or 'none'}",
            f"Steps that crashed: {len(self.crashes)}",
            *self.crashes,
        ]
        return "\n".join(lines)
