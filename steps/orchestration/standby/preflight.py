"""Shared code of the steps of `demote-cluster` and `promote-standby`."""

from dataclasses import dataclass
from typing import Any

import click

from steps.cluster.model.policy.approval import ApprovalOutputs
from steps.core.advice import CLAIMED, Advice, Risk, manual
from steps.core.declare import option, parameter
from steps.orchestration.frame.plan import Decision

dry_by_default = option(
    "--dry-run", type=click.BOOL, default=True, help="Only show the plan. Set false to carry it out."
)


@dataclass(frozen=True)
class PreflightOutputs(ApprovalOutputs):
    summary: str = parameter("The plan or the result.", is_global=True)

    @classmethod
    def of(cls, decision: Decision[Any]) -> PreflightOutputs:
        return cls(decision.go, decision.needs_approval, decision.text)


def with_claim(run: Advice, namespace: str, claim: str, condition: str = "") -> Advice:
    """Return the advice to make a run with a parameter that states what only a person can know."""
    command = f"{run.command(namespace)} -p {claim}=true"
    return manual(f"Make sure that {condition or CLAIMED[claim]}, then run:\n{command}", run.reason, Risk.DATA_LOSS)
