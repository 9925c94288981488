"""Adds the mutexes and the semaphore that a runbook's declaration asks for to its templates.

Argo serves only the head of a lock's queue, and a request for several locks joins all of their queues
(`prepAcquire` and `checkAcquire` in workflow/sync). Every request is therefore for one lock, in a fixed order: the
run's mutex, a slot of `max-concurrent-runs`, the mutex of the work. None of them is held during an approval.

A template has one lock, so each further lock needs a Steps template around it, which is called a level here.
"""

import re
from collections.abc import Iterator, Mapping, Sequence, Set

from hera.workflows import models
from hera.workflows.models import Synchronization, Template, WorkflowSpec, WorkflowStep

from steps.clients.s3.settings import CONFIG_MAP
from steps.core.declare import MUTEXES
from steps.core.parameters.spelling import TRUE
from steps.core.runbook import BACKUP, REPAIR, Declaration
from steps.orchestration.rollback.step import roll_back_run
from workflows.building.approval import APPROVAL
from workflows.building.containers import add_variables, has_target
from workflows.building.step_names import rename_step

GATE = "wait-for-repairs"
_LEVEL_NAMES = {"run": "queue", "slot": "wait-for-slot", "lock": "wait-for-changes"}
"""The names of the levels' nodes, by the suffix of their templates' names."""
_OWN_SLOTS = "tiphys-slots"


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
    locks = {"slot": _slot(runbook, parameters)} if runbook.limited else {}
    if runbook.lock.work:
        locks["lock"] = mutex(runbook, parameters, runbook.lock.work)
    templates = {str(each.name): each for each in spec.templates or []}
    own = set(templates)
    entry = templates.get(str(spec.entrypoint))
    if entry:
        _mark_queued_steps(runbook, _reached(templates, entry))
    if run_mutex and entry and _asks_for_approval(templates, entry):
        # The mutex of a workflow cannot be released before it ends, so each part beside an approval takes it itself.
        for parent, call in _beside_approvals(templates, entry):
            is_main_step = call.template == runbook.name
            is_check = not is_main_step and _is_check(templates[str(call.template)])
            part = _wrap(parent, call, "run", run_mutex)
            templates[str(part.name)] = part
            if not is_check:
                _lock_work(templates, part, locks)
            _wait_for_repairs(templates, part, locks)
    else:
        spec.synchronization = spec.synchronization or run_mutex
        if entry is None or not locks:
            return
        suspends = _suspends(templates, entry)
        if not suspends and len(locks) == 1 and not entry.timeout and not entry.synchronization:
            [entry.synchronization] = locks.values()
            return
        if not suspends or not entry.steps:
            entry = _new_entrypoint(spec, entry, parameters)
            templates[str(entry.name)] = entry
        _lock_work(templates, entry, locks)
        _wait_for_repairs(templates, entry, locks)
    _simplify_levels(spec, templates, own)
    spec.templates = list(templates.values())


def _simplify_levels(spec: WorkflowSpec, templates: dict[str, Template], own: Set[str]) -> None:
    """Remove the levels that are not needed, and name the others. `own` has the templates that are not levels."""
    levels = {name for name, each in templates.items() if name not in own and each.synchronization}
    hooks = [hook.template for hook in (spec.hooks or {}).values()]
    # Argo starts these templates without a step, and therefore outside of any level.
    started_by_argo = {spec.entrypoint, spec.on_exit, *hooks}
    for name in sorted(own - started_by_argo):
        _take_over_lock(templates, templates[name], levels)
    for parent in templates.values():
        _name_levels(parent, levels)


def _take_over_lock(templates: dict[str, Template], work: Template, levels: Set[str]) -> None:
    """Put the innermost lock on the template that does the work, and remove the levels that held it.

    Argo gives a template's lock to its Retry node, so the lock is held from the first attempt until the last one has
    ended (`executeTemplate` in workflow/controller/operator.go).
    """
    # Argo would count the wait against a timeout, and a template cannot have a second lock.
    if work.timeout or work.synchronization or work.suspend:
        return
    callers = [each for each in templates.values() if any(call.template == work.name for call in _calls(each))]
    only_wrap = all(each.name in levels and len(_calls(each)) == 1 for each in callers)
    # Another caller may already hold the lock, and would then wait for itself.
    if not callers or not only_wrap or any(each.synchronization != callers[0].synchronization for each in callers):
        return
    work.synchronization = callers[0].synchronization
    removed = {str(each.name) for each in callers}
    for name in removed:
        del templates[name]
    for parent in templates.values():
        for call in _calls(parent):
            if call.template in removed:
                call.template = work.name


def _name_levels(parent: Template, levels: Set[str]) -> None:
    """Name the steps that call a level after their wait. The innermost step keeps the name of the work."""
    steps = [step for group in parent.steps or [] for step in group.root]
    waiting = [step for step in steps if step.template in levels and step.name != GATE]
    for step in waiting:
        name = _LEVEL_NAMES[str(step.template).rpartition("-")[2]]
        # The steps of one template need different names.
        rename_step(parent, step, name if step is waiting[0] else f"{name}-before-{step.name}")


def _mark_queued_steps(runbook: Declaration, reached: Sequence[Template]) -> None:
    """Make the steps wait for a rollback that outlasts one of their mutexes (:mod:`steps.cluster.locks.queue`)."""
    mutexes = [name for name in (runbook.lock.run, runbook.lock.work) if name and name in (BACKUP.run, REPAIR.run)]
    for template in reached:
        # A rollback step never waits.
        if mutexes and has_target(template) and template.name != roll_back_run.name:
            add_variables(template, {MUTEXES: ",".join(mutexes)})


def _new_entrypoint(spec: WorkflowSpec, entry: Template, parameters: Sequence[models.Parameter]) -> Template:
    """Return a template that only calls `entry`, and make it the entrypoint."""
    known = {each.name for each in parameters}
    names = [each.name for each in (entry.inputs and entry.inputs.parameters) or [] if each.name in known]
    step = WorkflowStep(name=entry.name, template=entry.name, arguments=_arguments("workflow", names))
    spec.entrypoint = f"{entry.name}-run"
    return Template(name=spec.entrypoint, steps=[models.ParallelSteps(root=[step])])


def _lock_work(templates: dict[str, Template], root: Template, locks: Mapping[str, Synchronization]) -> None:
    """Run all work below `root` under the slot and the mutex of the work."""
    suspending = [each for each in _reached(templates, root) if _suspends(templates, each)]
    for parent in suspending or [root]:
        for call in list(_work(templates, parent)):
            for kind, lock in reversed(list(locks.items())):
                wrapper = _wrap(parent, call, kind, lock)
                templates[str(wrapper.name)] = wrapper


def _wait_for_repairs(templates: dict[str, Template], root: Template, locks: Mapping[str, Synchronization]) -> None:
    """Make `root` wait for running repairs first, so that it does not occupy a slot meanwhile or fail its preflight.

    The lock needs a wrapper, because Argo releases a suspend template's lock only in a later reconciliation
    (`executeSuspend` returns the node in its earlier phase). None follows if the next step waits for that lock.
    """
    if len(locks) < 2 or not root.steps:
        return
    templates[GATE] = Template(name=GATE, suspend=models.SuspendTemplate(duration="0"))
    level = f"{GATE}-lock"
    passed = models.ParallelSteps(root=[WorkflowStep(name="no-repair-running", template=GATE)])
    templates[level] = Template(name=level, steps=[passed], synchronization=locks["lock"])
    root.steps.insert(0, models.ParallelSteps(root=[WorkflowStep(name=GATE, template=level)]))


_Call = WorkflowStep | models.DAGTask


def _calls(template: Template) -> list[_Call]:
    steps = [step for group in template.steps or [] for step in group.root]
    return [*steps, *(template.dag.tasks if template.dag else [])]


def _reached(templates: Mapping[str, Template], template: Template) -> list[Template]:
    """Return a template and all that it calls, directly or indirectly."""
    found = [template]
    for each in found:
        called = dict.fromkeys(call.template or "" for call in _calls(each))
        found += [templates[name] for name in called if name in templates and templates[name] not in found]
    return found


def _suspends(templates: Mapping[str, Template], template: Template) -> bool:
    return any(each.suspend for each in _reached(templates, template))


def _work(templates: Mapping[str, Template], parent: Template) -> Iterator[_Call]:
    """Yield the steps of `parent` that do the work: all but those that suspend, and the short checks around those."""
    for call in _calls(parent):
        called = templates.get(call.template or "")
        if called is None or _suspends(templates, called):
            continue
        if not (_is_check(called) and _suspends(templates, parent)):
            yield call


def _is_check(template: Template) -> bool:
    """Return whether a template runs a built-in step that is short enough to need no slot."""
    return bool(template.timeout and template.container and template.container.command == ["step", template.name])


def _asks_for_approval(templates: Mapping[str, Template], template: Template) -> bool:
    return any(each.name == APPROVAL for each in _reached(templates, template))


def _beside_approvals(templates: Mapping[str, Template], entry: Template) -> list[tuple[Template, _Call]]:
    """Return the outermost steps that cannot lead to an approval, each with the template that contains it."""
    asking = [each for each in _reached(templates, entry) if _asks_for_approval(templates, each)]
    return [
        (parent, call)
        for parent in asking
        if parent.name != APPROVAL
        for call in _calls(parent)
        if call.template in templates and templates[str(call.template)] not in asking
    ]


def _wrap(parent: Template, call: _Call, kind: str, lock: Synchronization) -> Template:
    """Redirect a step to a new template that runs it under a lock, and return that template."""
    parameters = [each.name for each in (call.arguments and call.arguments.parameters) or []]
    artifacts = [each.name for each in (call.arguments and call.arguments.artifacts) or []]
    inner = WorkflowStep(name=call.name, template=call.template, arguments=_arguments("inputs", parameters, artifacts))
    inputs = models.Inputs(
        parameters=[models.Parameter(name=each) for each in parameters] or None,
        artifacts=[models.Artifact(name=each, optional=True) for each in artifacts] or None,
    )
    # A wrapper has the name of its step already.
    prefix = (
        parent.name if parent.synchronization and f"-{call.name}-" in str(parent.name) else f"{parent.name}-{call.name}"
    )
    call.template = f"{prefix}-{kind}"
    return Template(
        name=call.template,
        inputs=inputs if inner.arguments else None,
        outputs=_used_outputs(parent, str(call.name)),
        steps=[models.ParallelSteps(root=[inner])],
        synchronization=lock,
    )


def _arguments(scope: str, parameters: Sequence[str], artifacts: Sequence[str] = ()) -> models.Arguments | None:
    values = [models.Parameter(name=each, value=f"{{{{{scope}.parameters.{each}}}}}") for each in parameters]
    files = [_artifact(each, scope) for each in artifacts]
    return models.Arguments(parameters=values or None, artifacts=files or None) if values or files else None


def _artifact(name: str, scope: str) -> models.Artifact:
    return models.Artifact.model_validate({"name": name, "from": f"{{{{{scope}.artifacts.{name}}}}}", "optional": True})


def _used_outputs(parent: Template, step: str) -> models.Outputs | None:
    """Return outputs that pass on those of `step` that `parent` reads."""
    scope = f"steps.{step}.outputs"
    # Brackets and quotes are allowed, because an expression needs them for a name that contains a hyphen.
    pattern = rf"(?:steps|tasks)\W+{step}\W+outputs\W+(parameters|artifacts)(?:[.\['\"\\]+([\w-]+))?"
    used = sorted(set(re.findall(pattern, parent.model_dump_json())))
    parameters = [
        models.Parameter(name=name, value_from=models.ValueFrom(parameter=f"{{{{{scope}.parameters.{name}}}}}"))
        for kind, name in used
        if kind == "parameters"
    ]
    artifacts = [_artifact(name, scope) for kind, name in used if kind == "artifacts"]
    return models.Outputs(parameters=parameters or None, artifacts=artifacts or None) if used else None
