"""Generates the reference pages of the runbooks, the command line, the log events and the settings."""

import copy
from collections.abc import Iterable, Iterator
from importlib.resources import files
from typing import Any

import click
import yaml

from eventsources.triggerable import NARROWED, TARGETS, withheld
from steps.clients.kube.pods import name_of
from steps.cluster.model.labels import INTERNAL_LABEL
from steps.core.log import events
from steps.core.outputs import INTERNAL_PREFIX
from steps.core.parameters import REQUIRED
from steps.core.runbook import PREFLIGHT, Declaration, declarations
from tiphys.cli import cli
from tiphys.reference.flow_diagram import flow_diagram
from tiphys.runs.listing import about

PAGE = "../../docs/runbooks.md"
"""Path of the generated runbook reference, relative to manifests/base."""

RUNBOOK_PAGES = "../../docs/runbooks"

SETTINGS_PAGE = "../../docs/settings.md"
"""Path of the generated reference of settings, labels and annotations, relative to manifests/base."""

_SETTINGS_HEAD = """\
<!-- Rendered by `tiphys render` from tiphys/reference/settings.yaml; change that file, not this page. -->
# Settings, labels and annotations

Add `--field-manager=tiphys-admin` to every `kubectl` command that changes a setting, a label or an annotation. Flux
removes fields that `kubectl` has set under its default field manager.
"""

_MARK = "<!-- Rendered by `tiphys render` from the source; change that, not this page. -->\n"

_HEAD = """\
# Runbooks and their parameters

Start a runbook with `tiphys submit NAME -p parameter=value --wait`, from the Argo UI, or through the
[webhook](webhook.md). Parameters without a default are required. See [safety](safety.md) for dry runs and locks, and
[reports](reports.md) for verdicts and exit codes.

Each runbook's page shows the [nodes](argo-ui.md#read-the-graph) of a run. Those in brackets run only if needed.
The pages omit two outputs: every runbook has [`next`](advice.md#the-output-next), and a run that needed an approval has
its time in `approved-at`.
"""
_COMMON_OUTPUTS = ("next", "approved-at")

_COMMANDS_HEAD = """\
# Command line

Every command has `--help`. Those with `--namespace` also take
[`--kubeconfig` and `--context`](#where-a-command-acts).

On a terminal, `--wait` shows a run's result, and `--verbose` adds its plan. In a pipe, the progress goes to stderr and
all outputs to stdout. `NO_COLOR` disables color. If Argo is slow to notice that a step has finished, that step's
result appears first, and the command returns when the run has ended.

## Where a command acts

A command uses the first of `--kubeconfig`, `--home`, `KUBECONFIG`, the local platform and `~/.kube/config`. **The local
platform counts even while it is stopped**, as after `make demo`. Without `-n`, `install` and `uninstall` use the
namespace `tiphys`, and other commands use your context's namespace.

`--context` selects a context, and skips the local platform. Every command that can change a cluster names its target in
its first line on stderr. Credential plugins and HTTP proxies work as in kubectl.

## History of changes

```console
$ tiphys history -n orders -c shop
STARTED (UTC)     CLUSTER  RUNBOOK          RESULT
2026-11-21 12:01  shop     rolling-restart  Succeeded
  rolling-restart-x7k2p: Submitted by operator@example.com (enforced). Approved
  by approver@example.com (enforced).
```

The history has each run of a built-in runbook that changes or disrupts a cluster, even if it was refused or terminated.
It has no dry runs, backups or pruning. `-o json` adds the [parameters and plans](formats.md#records-of-changes).

A name is `enforced` if the [admission policy](access.md) checked it, and otherwise `claimed`. The next `reap` after a
run's end stores its record in the bucket. **A run that is deleted before that leaves no record.**

## List backups

```console
$ tiphys backups list -n orders
NAME                  AGE  SIZE   ROWS  MADE BY     VERIFIED RTO  KEPT AS
shop-20261226-063813  78s  109kB  10k   tiphys+key  PASS 15s 26s  newest
shop-20261226-063634  2m   106kB  10k   tiphys+key  never         last 2 of 3
...
```

Under `MADE BY`, `tiphys` and `operator` are dumps, and `+key` means that a dump is encrypted. `physical`, `base` and
`diff` are [physical backups](physical-backups.md), which are always encrypted. A `diff` cannot be restored without its
`base`.

`VERIFIED` has the verdict and age of the latest [verification](verify.md), `RTO` the time that it needed to restore the
backup, and `KEPT AS` the [retention rule](prune.md) that keeps the backup.

## Parameter values

Write durations with a unit, as in `1h30m`, and volume sizes as in `5Gi`. Separate names with commas. Ambiguous values
are refused. In the Argo form, put no spaces around `cluster`, because the value also names the run's mutex.

## Shell completion

    eval "$(_TIPHYS_COMPLETE=bash_source tiphys)"    # ~/.bashrc
    eval "$(_TIPHYS_COMPLETE=zsh_source tiphys)"     # ~/.zshrc
    _TIPHYS_COMPLETE=fish_source tiphys | source     # ~/.config/fish/config.fish
"""
_COMMON_OPTIONS = ("kubeconfig", "context")

_RULES = """\
## Rules

See [safety](safety.md#locks) for the meaning of the mutexes and slots. `reap` also runs the rollbacks.

| runbook | mutexes | slot | priority | changes | disruptions | rollback | dry run | approval in production | account |
| --- | --- | --- | --- | --- | --- | --- | --- | --- | --- |
"""

_LOG = """\
# Log events

Steps log one JSON object per line to stderr, with `time`, `level`, `event`, `workflow`, `step`, and the event's own
fields. `tiphys logs NAME` shows them in readable form. Alert on `"level": "error"`.

| event | level | meaning |
| --- | --- | --- |
"""


def runbooks_page(manifests: Iterable[dict[str, Any]]) -> str:
    """Return the index of the runbooks and the schedules in Markdown."""
    by_name = sorted(manifests, key=lambda manifest: name_of(manifest))
    templates = [manifest for manifest in by_name if manifest["kind"] == "WorkflowTemplate"]
    parts = [
        _MARK + _HEAD,
        _RULES + "".join(_rules(each) for each in map(_listed, templates) if each),
        _lists(templates),
    ]
    parts += [_index_entry(manifest) for manifest in templates]
    schedules = [_schedule(manifest) for manifest in by_name if manifest["kind"] == "CronWorkflow"]
    if schedules:
        rows = "\n".join(schedules)
        parts.append(f"## Schedules\n\n| CronWorkflow | schedule | purpose |\n| --- | --- | --- |\n{rows}\n")
    parts.append("## Log events\n\nSee the [list of all events](log-events.md).\n")
    return "\n".join(parts)


def reference_pages(manifests: list[dict[str, Any]]) -> dict[str, str]:
    """Return all pages except that of the settings, by their path relative to manifests/base."""
    templates = [manifest for manifest in manifests if manifest["kind"] == "WorkflowTemplate"]
    rows = "".join(f"| `{name}` | {event.level} | {_cell(event.meaning)} |\n" for name, event in events().items())
    commands = "\n".join(_command_sections(click.Context(cli, info_name="tiphys", terminal_width=88)))
    return {
        PAGE: runbooks_page(manifests),
        **{f"{RUNBOOK_PAGES}/{name_of(each)}.md": runbook_page(each) for each in templates},
        "../../docs/log-events.md": _MARK + _LOG + rows,
        "../../docs/cli.md": f"{_MARK}{_COMMANDS_HEAD}\n{commands}",
    }


def _command_sections(context: click.Context) -> Iterator[str]:
    shown = copy.copy(context.command)
    if context.parent:
        shown.params = [each for each in shown.params if each.name not in _COMMON_OPTIONS]
        shown.add_help_option = False
    yield f"## {context.command_path}\n\n```text\n{shown.get_help(context)}\n```\n"
    if isinstance(group := context.command, click.Group):
        for name in group.list_commands(context):
            if (command := group.get_command(context, name)) and not command.hidden:
                yield from _command_sections(click.Context(command, context, name))


def settings_page(objects: Iterable[dict[str, Any]]) -> str:
    """Return the reference of settings in Markdown. The installed values of a ConfigMap are taken from `objects`."""
    config_maps = {name_of(item): item.get("data", {}) for item in objects if item["kind"] == "ConfigMap"}
    lines = [_SETTINGS_HEAD]
    for section in yaml.safe_load(files("tiphys.reference").joinpath("settings.yaml").read_text()):
        lines += [section["heading"], ""]
        if "text" in section:
            lines += [section["text"].strip(), ""]
        if "keys" in section:
            installed = config_maps.get(section.get("config-map"))
            lines += [*_settings_table(section.get("column", "key"), section["keys"], installed), ""]
    return "\n".join(lines)


def _settings_table(column: str, meanings: dict[str, str], installed: dict[str, str] | None) -> list[str]:
    rows = [[column, "meaning", "installed value"], ["---"] * 3]
    for key, meaning in meanings.items():
        value = (installed or {}).get(key)
        rows.append([f"`{key}`", _cell(meaning), f"`{value}`" if value else ""])
    width = 2 if installed is None else 3
    return [f"| {' | '.join(row[:width])} |" for row in rows]


def _cell(text: str) -> str:
    return " ".join(text.split()).replace("|", "\\|")


def _listed(manifest: dict[str, Any]) -> Declaration | None:
    """Return the declaration of a template, unless the template is internal."""
    meta = manifest["metadata"]
    return None if INTERNAL_LABEL in meta.get("labels", {}) else declarations().get(meta["name"])


def _rules(runbook: Declaration) -> str:
    mutexes = [f"`{name.format(cluster='NAME')}`" for name in (runbook.lock.run, runbook.lock.work) if name]
    cells = [
        f"[`{runbook.name}`](runbooks/{runbook.name}.md)",
        ", ".join(mutexes),
        "its own" if runbook.own_slots else "yes" * runbook.limited,
        str(runbook.priority),
        ", ".join(runbook.changes),
        ", ".join(dict.fromkeys(each.value for each in runbook.disruptions.values())),
        "yes" * bool(runbook.rollback),
        "yes" if runbook.dry_run == PREFLIGHT else runbook.dry_run,
        "yes" * runbook.approval,
        f"`{runbook.account}`",
    ]
    return f"| {' | '.join(cell or 'no' for cell in cells)} |\n"


def _lists(templates: list[dict[str, Any]]) -> str:
    """Return the lists of runbooks to which other pages link, instead of repeating them."""
    rows: dict[str, list[str]] = {}
    for manifest in filter(_listed, templates):
        runbook = declarations()[name_of(manifest)]
        defaults = {p["name"]: p.get("value") for p in manifest["spec"]["arguments"]["parameters"]}
        outputs = [p for t in manifest["spec"]["templates"] for p in t.get("outputs", {}).get("parameters", [])]
        properties = {
            "are dry runs by default": defaults.get("dry-run") == "true",
            "have no dry run": not runbook.dry_run,
            "need approval in production": runbook.approval,
            "need approval only on a protected cluster, or for [some events](webhook.md#security)": (
                runbook.needs_approval and not runbook.approval
            ),
            "work on a [standby](standby.md)": runbook.on_standby,
            "webhooks and GitHub can start": runbook.webhook is not None,
            "webhooks and GitHub cannot start": runbook.webhook is None,
            "can change the spec, and have the output `git-change`": any(p["name"] == "git-change" for p in outputs),
        }
        for label, applies in properties.items():
            rows.setdefault(label, []).extend([f"`{runbook.name}`"] if applies else [])
    lines = [f"| {label} | {', '.join(names)} |\n" for label, names in rows.items()]
    return "## Runbooks by property\n\n| runbooks that | names |\n| --- | --- |\n" + "".join(lines)


def _index_entry(manifest: dict[str, Any]) -> str:
    name = name_of(manifest)
    summary = _cell(manifest["metadata"]["annotations"]["workflows.argoproj.io/description"])
    return f"## {name}\n\n{summary} See its [parameters and outputs](runbooks/{name}.md).\n"


def runbook_page(manifest: dict[str, Any]) -> str:
    """Return the description, the flow, the parameters and the outputs of one template in Markdown."""
    spec = manifest["spec"]
    lines = [f"{_MARK}# {name_of(manifest)}", "", about(manifest), ""]
    if (runbook := _listed(manifest)) and runbook.webhook is None:
        lines += ["Webhooks, GitHub and alerts cannot start this runbook.", ""]
    if runbook:
        lines += ["```text", *flow_diagram(spec), "```", ""]
    if parameters := spec.get("arguments", {}).get("parameters", []):
        lines += ["| parameter | default | meaning |", "| --- | --- | --- |"]
        closed = withheld(manifest)
        narrowed = NARROWED.get(name_of(manifest), {})
        for p in parameters:
            webhook_note = " Cannot be set through a webhook." if p["name"] in closed else ""
            if p["name"] in TARGETS and "value" in p:
                webhook_note = " Required in webhook calls."
            if p["name"] in narrowed:
                webhook_note = f" A webhook accepts only {narrowed[p['name']].name}."
            lines.append(f"| `{p['name']}` | {_default(p)} | {_meaning(p)}{webhook_note} |")
        lines.append("")
    outputs = [p for t in spec["templates"] for p in t.get("outputs", {}).get("parameters", []) if "globalName" in p]
    outputs = [p for p in outputs if not p["globalName"].startswith(INTERNAL_PREFIX)]
    outputs = [p for p in outputs if p["globalName"] not in _COMMON_OUTPUTS]
    if outputs:
        lines += ["| output (`status.outputs.parameters`) | meaning |", "| --- | --- |"]
        # If several steps write the same output, the last step's description is used.
        meanings = {p["globalName"]: _cell(p.get("description", "")) for p in outputs}
        lines += [f"| `{name}` | {meaning} |" for name, meaning in meanings.items()]
        lines.append("")
    if runbook:
        lines += ["The [index](../runbooks.md#rules) has its locks, approvals and account.", ""]
    return "\n".join(lines)


def _default(parameter: dict[str, Any]) -> str:
    if "value" not in parameter:
        return "**required**"
    return f"`{parameter['value']}`" if parameter["value"] else "(empty)"


def _meaning(parameter: dict[str, Any]) -> str:
    text = _cell(parameter.get("description", "").removeprefix(REQUIRED))
    choices = ", ".join(f"`{choice}`" for choice in parameter.get("enum", []) if choice)
    default_shows_the_type = sorted(parameter.get("enum", [])) == ["false", "true"] and "value" in parameter
    return f"{text} One of {choices}." if choices and not default_shows_the_type else text


def _schedule(manifest: dict[str, Any]) -> str:
    spec = manifest["spec"]
    when = ", ".join(f"`{schedule}`" for schedule in spec["schedules"])
    return f"| `{name_of(manifest)}` | {when} {spec.get('timezone', '')} | {_cell(about(manifest))} |"
