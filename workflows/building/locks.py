"""Adds the mutexes and the semaphore that a runbook's declaration asks for to its templates.

Argo serves only the head of a lock's queue, and a request for several locks joins all of their queues
(`prepAcquire` and `checkAcquire` in workflow/sync). Every request is therefore for one lock, in a fixed order: the
run's mutex, a slot of `max-concurrent-runs`, the mutex of the work. None of them is held during an approval.

A template has one lock, so each further lock needs a Steps template around it, which is called a level here. The
levels of all calls are planned first, because only the whole plan shows which templates can hold a lock themselves.
"""

from collections.abc import Sequence
from typing import NamedTuple

from hera.workflows import models
from hera.workflows.models import Synchronization, Template, WorkflowSpec, WorkflowStep

from steps.clients.s3.settings import CONFIG_MAP
from steps.core.declare import MUTEXES
from steps.core.parameters.spelling import TRUE
from steps.core.runbook import BACKUP, REPAIR, Declaration
from steps.orchestration.rollback.step import roll_back_run
from workflows.building import graph
from workflows.building.approval import APPROVAL
from workflows.building.containers import add_variables, has_target
from workflows.building.graph import Call, Templates
from workflows.building.references import references_to, rename_step

GATE = "wait-for-repairs"
_OWN_SLOTS = "tiphys-slots"


class _Level(NamedTuple):
    suffix: str
    node: str
    lock: Synchronization
    gate: Synchronization | None = None  # The mutex that the level first waits for, without keeping it.


class _LockedCall(NamedTuple):
    parent: Template
    call: Call
    levels: list[_Level]  # Outermost first.


def dry_run_expression(runbook: Declaration, parameters: Sequence[models.Parameter]) -> str:
    """Return an expression that is true in a dry run, or an empty string if the runbook has none."""
    defaults = {each.name: each.value for each in parameters}
    if not runbook.dry_run or "dry-run" not in defaults:
        return ""
    # A step replaces an empty value with the default.
    spellings = [*TRUE, *([""] if defaults["dry-run"] == "true" else [])]
    return f"lower(trim(workflow.parameters['dry-run'])) in {spellings}"


def _unless_dry(runbook: Declaration, parameters: Sequence[models.Parameter], real: str, dry: str) -> str:
    """Return a tag that Argo replaces with the text `real`, or in a dry run with the value of the expression `dry`."""
    is_dry = dry_run_expression(runbook, parameters)
    return f"{{{{={is_dry} ? {dry} : '{real}'}}}}" if is_dry else real


def mutex(runbook: Declaration, parameters: Sequence[models.Parameter], name: str) -> Synchronization:
    """Return a request for a mutex. Argo cannot skip a lock, so a dry run gets one that no other run uses."""
    prefix, brace, rest = name.replace("{cluster}", "{{workflow.parameters.cluster}}").partition("{")
    prefix = _unless_dry(runbook, parameters, prefix, f"workflow.name + '-dry-{prefix}'")
    return Synchronization(mutexes=[models.Mutex(name=prefix + brace + rest)])


def _slot(runbook: Declaration, parameters: Sequence[models.Parameter]) -> Synchronization:
    if runbook.own_slots:
        selector = models.ConfigMapKeySelector(name=_OWN_SLOTS, key=runbook.own_slots)
    else:
        key = _unless_dry(runbook, parameters, "max-concurrent-runs", "'max-concurrent-dry-runs'")
        selector = models.ConfigMapKeySelector(name=CONFIG_MAP, key=key)
    return Synchronization(semaphores=[models.SemaphoreRef(config_map_key_ref=selector)])


def add_locks(runbook: Declaration, spec: WorkflowSpec) -> None:
    """Add a runbook's locks to the spec of its WorkflowTemplate. Call this after all approvals have been added."""
    parameters = (spec.arguments and spec.arguments.parameters) or []
    run_mutex = mutex(runbook, parameters, runbook.lock.run) if runbook.lock.run and not spec.synchronization else None
    work = [_Level("slot", "wait-for-slot", _slot(runbook, parameters))] if runbook.limited else []
    if runbook.lock.work:
        work.append(_Level("lock", "wait-for-changes", mutex(runbook, parameters, runbook.lock.work)))
    templates = graph.templates_of(spec)
    entry = templates.get(str(spec.entrypoint))
    reached = graph.reached(templates, entry) if entry else []
    _mark_queued_steps(runbook, reached)
    if run_mutex and entry and templates.get(APPROVAL) in reached:
        # The mutex of a workflow cannot be released before it ends, so each part beside an approval takes it itself.
        run = _Level("run", "queue", run_mutex, gate=work[-1].lock if len(work) > 1 else None)
        _carry_out(spec, templates, _plan_parts(runbook.name, templates, entry, [run, *work]))
    else:
        spec.synchronization = spec.synchronization or run_mutex
        if entry and work:
            _lock_entrypoint(spec, templates, entry, work)
    spec.templates = list(templates.values()) or None


def _lock_entrypoint(spec: WorkflowSpec, templates: Templates, entry: Template, work: list[_Level]) -> None:
    """Run all work below the entrypoint under the slot and the mutex of the work."""
    suspends = graph.suspends(templates, entry)
    if not suspends and len(work) == 1 and _can_hold_lock(entry):
        entry.synchronization = work[0].lock
        return
    if not suspends or not entry.steps:
        spec.entrypoint = f"{entry.name}-run"
        entry = templates[spec.entrypoint] = graph.steps_template(spec.entrypoint, graph.starting_step(spec, entry))
    whole_run = [_LockedCall(entry, step, work) for step in graph.steps_of(entry)]
    _carry_out(spec, templates, _plan_beside_pauses(templates, [entry], work) if suspends else whole_run)
    if len(work) > 1:
        _wait_for_repairs(templates, entry, work[-1].lock)


def _plan_parts(main_step: str, templates: Templates, entry: Template, levels: list[_Level]) -> list[_LockedCall]:
    """Give the run's mutex to each part beside an approval, and the other locks to the work in it."""
    run, *work = levels
    nested = [level._replace(suffix=f"{run.suffix}-{level.suffix}") for level in work]
    plan = []
    for parent, call in _calls_beside(templates, [entry], {APPROVAL}):
        called = templates[str(call.template)]
        is_check = _is_check(called) and called.name != main_step
        is_work = not is_check and not graph.suspends(templates, called)
        if parent.name != APPROVAL:
            plan.append(_LockedCall(parent, call, [run, *nested] if is_work else [run]))
    parts = [templates[str(each.call.template)] for each in plan]
    return plan + (_plan_beside_pauses(templates, parts, work) if work else [])


def _plan_beside_pauses(templates: Templates, roots: list[Template], work: list[_Level]) -> list[_LockedCall]:
    """Give the locks of the work to the outermost calls that do not suspend, except for short checks."""
    beside = _calls_beside(templates, roots, {name for name, each in templates.items() if each.suspend})
    return [_LockedCall(parent, call, work) for parent, call in beside if not _is_check(templates[str(call.template)])]


def _calls_beside(templates: Templates, roots: list[Template], waits: set[str]) -> list[tuple[Template, Call]]:
    """Return the calls that cannot lead to one of `waits` although their parent can, each with that parent."""
    reached = graph.reached(templates, *roots)
    waiting = [each for each in reached if any(below.name in waits for below in graph.reached(templates, each))]
    others = {each.name for each in reached if each not in waiting}
    return [(parent, call) for parent in waiting for call in graph.calls_of(parent) if call.template in others]


def _is_check(template: Template) -> bool:
    """Return whether a template runs a built-in step that is short enough to need no slot."""
    return bool(template.timeout and template.container and template.container.command == ["step", template.name])


def _can_hold_lock(template: Template) -> bool:
    # Argo would count the wait against a timeout, and a template cannot have a second lock.
    return not (template.timeout or template.synchronization or template.suspend)


def _own_locks(spec: WorkflowSpec, templates: Templates, plan: list[_LockedCall]) -> dict[str, Synchronization]:
    """Return the innermost locks that need no level, by the name of the working template that can hold them.

    Argo gives a template's lock to its Retry node, so the lock is held from the first attempt until the last one has
    ended (`executeTemplate` in workflow/controller/operator.go).
    """
    # Argo starts these templates without a step, and therefore outside of any level.
    started_by_argo = [spec.entrypoint, spec.on_exit, *(hook.template for hook in (spec.hooks or {}).values())]
    uses = started_by_argo + [call.template for each in templates.values() for call in graph.calls_of(each)]
    locks = {}
    for name in {str(each.call.template) for each in plan}:
        innermost = [each.levels[-1] for each in plan if each.call.template == name]
        lock = innermost[0].lock
        # Another caller may already hold the lock, and would then wait for itself.
        is_always_innermost = sum(level.lock == lock and not level.gate for level in innermost) == uses.count(name)
        if is_always_innermost and _can_hold_lock(templates[name]):
            locks[name] = lock
    return locks


def _carry_out(spec: WorkflowSpec, templates: Templates, plan: list[_LockedCall]) -> None:
    """Add the planned locks. A step that calls a level is named after its wait, and the innermost after the work."""
    own_locks = _own_locks(spec, templates, plan)
    for name, lock in own_locks.items():
        templates[name].synchronization = lock
    parents_with_level = set()
    for parent, call, planned in plan:
        levels = planned[:-1] if call.template in own_locks else planned
        if not levels:
            continue
        call.template = _add_levels(templates, parent, call, levels)
        # The steps of one template need different names.
        node = f"{levels[0].node}-before-{call.name}" if parent.name in parents_with_level else levels[0].node
        parents_with_level.add(parent.name)
        if isinstance(call, WorkflowStep):
            rename_step(parent, call, node)


def _add_levels(templates: Templates, parent: Template, call: Call, levels: list[_Level]) -> str:
    """Add the templates that run a call under its locks, and return the name of the outermost."""
    step = graph.passing_step(call.name, call.template, call.arguments)
    added = {}
    for level in reversed(levels):
        name = f"{parent.name}-{call.name}-{level.suffix}"
        added[name] = graph.steps_template(name, step, passed=call.arguments)
        added[name].outputs = _used_outputs(parent, call, step)
        added[name].synchronization = level.lock
        step = graph.passing_step(level.node, name, call.arguments)
    templates.update(sorted(added.items()))  # The order in the manifests.
    if gate := levels[0].gate:
        _wait_for_repairs(templates, added[name], gate)
    return name


def _used_outputs(parent: Template, call: Call, inner: WorkflowStep) -> models.Outputs | None:
    """Return outputs that pass on from `inner` what `parent` reads from `call`."""
    used = sorted({(each.kind, each.name) for each in references_to(parent, call.name) if each.kind})
    scope = f"steps.{inner.name}.outputs"
    parameters = [
        models.Parameter(name=name, value_from=models.ValueFrom(parameter=f"{{{{{scope}.parameters.{name}}}}}"))
        for kind, name in used
        if kind == "parameters"
    ]
    artifacts = [graph.artifact_from(scope, name) for kind, name in used if kind == "artifacts"]
    return models.Outputs(parameters=parameters or None, artifacts=artifacts or None) if used else None


def _wait_for_repairs(templates: Templates, root: Template, lock: Synchronization) -> None:
    """Make `root` wait for running repairs first, so that it does not occupy a slot meanwhile or fail its preflight.

    The lock needs a wrapper, because Argo releases a suspend template's lock only in a later reconciliation
    (`executeSuspend` returns the node in its earlier phase). None follows if the next step waits for that lock.
    """
    level = f"{GATE}-lock"
    if level not in templates:
        templates[GATE] = Template(name=GATE, suspend=models.SuspendTemplate(duration="0"))
        templates[level] = graph.steps_template(level, WorkflowStep(name="no-repair-running", template=GATE))
        templates[level].synchronization = lock
    root.steps = [models.ParallelSteps(root=[WorkflowStep(name=GATE, template=level)]), *(root.steps or [])]


def _mark_queued_steps(runbook: Declaration, reached: Sequence[Template]) -> None:
    """Make the steps wait for a rollback that outlasts one of their mutexes (:mod:`steps.cluster.locks.queue`)."""
    mutexes = [name for name in (runbook.lock.run, runbook.lock.work) if name and name in (BACKUP.run, REPAIR.run)]
    for template in reached:
        # A rollback step never waits.
        if mutexes and has_target(template) and template.name != roll_back_run.name:
            add_variables(template, {MUTEXES: ",".join(mutexes)})
