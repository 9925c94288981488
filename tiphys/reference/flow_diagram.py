"""Draws the steps of a rendered template as text, which GitHub and the manual's site show without a script."""

from collections.abc import Mapping
from textwrap import wrap

from steps.clients.kube.api import Object
from workflows.building.locks import GATE

_WIDTH = 88
_ARROW = " → "


def flow_diagram(spec: Object) -> list[str]:
    """Return a line for each step of the entrypoint, and one for the exit handler. Brackets mark conditional steps."""
    templates = {each["name"]: each for each in spec["templates"]}
    first, *later = _groups(templates, (spec["entrypoint"],)) or [spec["entrypoint"]]
    lines = [f"start → {first}", *(f"      → {group}" for group in later)]
    if "onExit" in spec:
        lines.append(f"exit  → {_ARROW.join(_groups(templates, (spec['onExit'],)))}")
    return [part for line in lines for part in wrap(line, _WIDTH, subsequent_indent=" " * 10, break_on_hyphens=False)]


def _groups(templates: Mapping[str, Object], path: tuple[str, ...]) -> list[str]:
    """Return the text of each group of parallel steps in the last template of `path`, which lists its callers."""
    # The gate's inner step only passes, and a recursive step repeats what the diagram already shows.
    hidden = {GATE, *path}
    groups = []
    for group in templates[path[-1]].get("steps", []):
        if shown := [_step(templates, step, path) for step in group if step["template"] not in hidden]:
            groups.append(" + ".join(shown))
    return groups


def _step(templates: Mapping[str, Object], step: Object, path: tuple[str, ...]) -> str:
    text = _ARROW.join([step["name"], *_groups(templates, (*path, step["template"]))])
    return f"[{text}]" if "when" in step else text
