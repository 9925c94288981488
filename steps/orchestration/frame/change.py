"""The base class of a step that changes a cluster."""

from collections.abc import Callable

from steps.core.declare import TargetOptions
from steps.orchestration.frame.definition import ChangeDefinition
from steps.orchestration.frame.plan import Decision
from steps.orchestration.frame.runner import Runner


class Change[Options: TargetOptions, Outputs, Found](ChangeDefinition[Options, Outputs, Found]):
    """One attempt to change a cluster. A subclass supplies `plan`, `apply`, `verify` and `outputs`.

    `ChangeDefinition` describes these and the other methods that a runbook can override.
    """

    def run(self) -> Outputs:
        """Plan the change, and make it unless the run is dry, refused or waits for approval."""
        return Runner(self).run()

    def preflight[PreflightOutputs](self, outputs: Callable[[Decision[Found]], PreflightOutputs]) -> PreflightOutputs:
        """Only plan, in the step that precedes a runbook's own approval. A later step calls `run`.

        Args:
            outputs: Returns the outputs of that step, also after a refusal.
        """
        return Runner(self).preflight(outputs)
