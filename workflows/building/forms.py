"""Orders and groups the parameters on a template's submit form.

Argo's form is a single column without headings, so a group's name is shown in each parameter's description (its
tooltip).
"""

from collections.abc import Iterable, Mapping

from hera.workflows.models import Parameter

DRILL = {
    "Application": ("app-url", "app-verify-tls"),
    "Budget": ("max-write-downtime-seconds", "max-lost-writes"),
    "Measuring": (
        "steady-seconds",
        "settle-seconds",
        "timeout-seconds",
        "write-interval-ms",
        "writers",
        "readers",
        "keep-ledger",
    ),
    "Abort": ("abort-no-quorum-seconds", "abort-no-primary-seconds", "abort-write-downtime-seconds"),
    "Switchover": ("transaction-seconds", "accept"),
    "Verdict": ("max-app-downtime-seconds",),
    "Pause": ("max-pause-seconds",),
}
"""The parameter groups on a drill's submit form. Add new parameters last, so that the others keep their positions."""


def grouped(parameters: Iterable[Parameter], groups: Mapping[str, Iterable[str]]) -> list[Parameter]:
    """Return the ungrouped parameters, then the grouped ones. Prefix each grouped description with its group's name.

    Raises:
        ValueError: A group contains an unknown parameter.
    """
    ungrouped = {each.name: each for each in parameters}
    in_groups = []
    for group, names in groups.items():
        for name in names:
            if name not in ungrouped:
                raise ValueError(
                    f"group {group!r} contains the unknown parameter {name!r}; available parameters: "
                    f"{', '.join(ungrouped)}"
                )
            parameter = ungrouped.pop(name)
            description = parameter.description or ""
            if not description.startswith(f"{group}: "):
                # Lowercase the first word, unless it is a name such as MySQL or URL.
                if description.partition(" ")[0].istitle():
                    description = description[0].lower() + description[1:]
                parameter = parameter.model_copy(update={"description": f"{group}: {description}"})
            in_groups.append(parameter)
    return [*ungrouped.values(), *in_groups]
