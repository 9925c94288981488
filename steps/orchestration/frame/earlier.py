"""The earlier attempts of a run whose step Argo has started again."""

from dataclasses import dataclass, field

from steps.cluster.locks.history import History


@dataclass(frozen=True)
class EarlierAttempts:
    """The default describes a first attempt.

    Attributes:
        change: A sentence that says when an attempt began or completed the change, or an empty string.
        history: Their actions and measurements.
    """

    change: str = ""
    history: History = field(default_factory=History)

    @property
    def refusal_heading(self) -> str:
        """The start of a refusal, if it must not claim that nothing was changed."""
        return f"{self.change} This attempt was refused:" if self.change else ""
