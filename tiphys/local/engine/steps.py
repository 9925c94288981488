"""Execution of Steps templates. Step groups run in sequence, and the steps in a group run in parallel.

A step with `withParam` is expanded into one step per item, as in Argo's expandStep. The outputs of the expanded steps
are not aggregated, so later steps cannot refer to them.
"""

import json
from collections.abc import Callable, Mapping
from typing import Any

from steps.clients.kube.api import Object
from tiphys.local.engine.expression import evaluate, to_text
from tiphys.local.engine.model import SpecError, failed, fulfilled, text_of
from tiphys.local.engine.run import NodeError, ParallelismReached, Place, Run
from tiphys.local.engine.scope import Variables, reference, resolve_arguments, step_variables
from tiphys.local.engine.substitute import UnresolvedError, substitute
from tiphys.local.engine.tokens import ExpressionError
from tiphys.local.engine.when import should_execute

Executor = Callable[[Run, str, Object, Place, Object], Object]
"""A function that advances one step's node, with the signature of :func:`tiphys.local.engine.execute.execute`."""


def advance_steps(
    run: Run, node: Object, template: Object, inner: Place, variables: Variables, execute: Executor
) -> Object:
    """Advance a Steps node and return it.

    Args:
        inner: Position in the node tree at which the template's steps are created.
        variables: Variables in scope inside the template.
        execute: Called for each step that is due. A step can use any template, including another Steps template.
    """
    name, scope, previous = node["name"], dict(variables), node
    for index, steps in enumerate(template["steps"]):
        group = run.node(f"{name}[{index}]") or run.add(f"{name}[{index}]", "StepGroup", {}, inner, "Running")
        last_nodes = run.children(previous) if previous["type"] == "StepGroup" else []
        for parent in [end for child in last_nodes for end in run.outbound(child)] or [previous]:
            run.child(parent, group)
        if not fulfilled(group):
            # Read the global variables again, because a parallel branch may have exported new global outputs.
            _execute_group(run, group, steps, inner, {**scope, **run.globals}, execute)
        if not fulfilled(group):
            return node
        node["outboundNodes"] = [end["id"] for child in run.children(group) for end in run.outbound(child)]
        if failed(group):
            return run.mark(node, "Failed", group.get("message", ""))
        for step in steps:
            scope |= _published_variables(run, f"{name}[{index}].{step['name']}", step, inner)
        previous = group
    try:
        outputs = _outputs(template, {**scope, **run.globals})
    except (SpecError, UnresolvedError, ExpressionError) as error:
        return run.mark(node, "Error", str(error))
    if outputs:
        node["outputs"] = outputs
        run.export(node)
    return run.mark(node, "Succeeded")


def _published_variables(run: Run, child_name: str, step: Object, inner: Place) -> Variables:
    """Return the variables that a finished step provides to later steps."""
    child = run.node(child_name)
    if child is None:
        return {}
    template = None
    if child["phase"] in ("Skipped", "Omitted"):
        try:
            template, _ = run.resolve(step, inner.context)
        except SpecError:
            # Tolerate a missing template, because a skipped step may refer to a template that does not exist.
            template = None
    attempts = run.children(child) if child["type"] == "Retry" else []
    result = {**attempts[-1], "id": child["id"]} if attempts else child
    return step_variables(step["name"], result, template)


def _execute_group(  # noqa: C901
    run: Run, group: Object, steps: list[Object], inner: Place, scope: Variables, execute: Executor
) -> None:
    """Advance every step in a group, and complete the group when all of its steps have finished."""
    waiting = False
    try:
        expanded = [each for step in steps for each in expand(step, scope)]
    except (SpecError, UnresolvedError, ExpressionError) as error:
        run.mark(group, "Error", str(error))
        return
    for step, step_scope in expanded:
        name = f"{group['name']}.{step['name']}"
        child = run.node(name)
        if child is not None and fulfilled(child):
            run.child(group, child)
            continue
        try:
            if child is None and "withParam" in step:
                run.child(group, run.add(name, "Skipped", step, inner, "Skipped", "Skipped, empty params"))
                continue
            when = substitute(text_of(step.get("when", "")), scope)
            if child is None and not should_execute(when):
                skipped = run.add(name, "Skipped", step, inner, "Skipped", f"when '{when}' evaluated false")
                run.child(group, skipped)
                continue
            ref: Object = {key: substitute(step[key], scope) for key in ("template", "templateRef") if key in step}
            arguments = resolve_arguments(step.get("arguments"), step_scope)
        except (UnresolvedError, ExpressionError) as error:
            if child is None:
                run.child(group, run.add(name, "Skipped", step, inner, "Error", str(error)))
            run.mark(group, "Error", str(error))
            return
        try:
            run.child(group, execute(run, name, {**ref, "step": step["name"]}, inner, arguments))
        except ParallelismReached:
            waiting = True
        except NodeError as error:
            if (failed_node := run.node(name)) is not None:
                run.child(group, failed_node)
            run.mark(group, "Error", f"step group deemed errored due to child {name} error: {error}")
            return
    children = run.children(group)
    if waiting or not all(fulfilled(child) for child in children):
        return
    continue_on = {f"{group['name']}.{step['name']}": step.get("continueOn") or {} for step, _ in expanded}
    for child in children:
        tolerated = continue_on.get(child["name"], {}).get("failed" if child["phase"] == "Failed" else "error")
        if failed(child) and not tolerated:
            run.mark(group, "Failed", f"child '{child['id']}' failed")
            return
    run.mark(group, "Succeeded")


def _outputs(template: Object, scope: Mapping[str, Any]) -> Object:
    """Return the outputs of a finished Steps template.

    Raises:
        SpecError, UnresolvedError, ExpressionError: An output cannot be resolved.
    """
    declared = template.get("outputs") or {}
    outputs: Object = {}
    for item in declared.get("parameters") or []:
        declaration = {key: item[key] for key in ("name", "globalName", "description") if key in item}
        outputs.setdefault("parameters", []).append({**declaration, "value": _output_value(item, scope)})
    for item in declared.get("artifacts") or []:
        source = item.get("from", "")
        artifact = scope.get(reference(source) or source)
        if isinstance(artifact, dict) and artifact:
            declaration = {key: item[key] for key in ("name", "globalName") if key in item}
            location = {key: artifact[key] for key in ("s3", "archive") if key in artifact}
            outputs.setdefault("artifacts", []).append({**location, **declaration})
        elif not item.get("optional"):
            raise SpecError(f"unable to resolve outputs from scope: Unable to resolve: {source}")
    return outputs


def _output_value(item: Object, scope: Mapping[str, Any]) -> str:
    source = item["valueFrom"]
    value: Any = None
    problem = f"outputs.parameters.{item['name']}: valueFrom must specify a parameter or an expression"
    if "expression" in source:
        try:
            value = evaluate(source["expression"], scope)
            problem = f"failed to evaluate expression {source['expression']!r}: the result is nil"
        except ExpressionError as error:
            problem = f"failed to evaluate expression {source['expression']!r}: {error}"
    elif "parameter" in source:
        name = reference(source["parameter"]) or source["parameter"].strip()
        value = scope.get(name)
        reason = "the step was skipped and has no default" if name in scope else "Unable to resolve"
        problem = f"output parameter {item['name']!r}: {reason}: {source['parameter']}"
    if value is None:
        value = source.get("default")
    if value is None:
        raise SpecError(problem)
    return to_text(value)


def expand(step: Object, scope: Variables) -> list[tuple[Object, Variables]]:
    """Expand a step into one step per `withParam` item, and return each step with its variables.

    A step without `withParam` is returned unchanged. A step whose `withParam` list is empty is also returned unchanged,
    and the caller must skip it.

    Raises:
        SpecError: The value of `withParam` is not a JSON list.
    """
    if "withParam" not in step:
        return [(step, scope)]
    text = substitute(step["withParam"], scope)
    try:
        items = json.loads(text)
    except ValueError:
        items = None
    if not isinstance(items, list):
        raise SpecError(f"withParam value could not be parsed as a JSON list: {text.strip()}")
    return [_for_item(step, scope, index, item) for index, item in enumerate(items)] or [(step, scope)]


def _for_item(step: Object, scope: Variables, index: int, item: Any) -> tuple[Object, Variables]:
    variables = {**scope, "item": to_text(item)}
    label = to_text(item)
    if isinstance(item, dict):
        variables |= {f"item.{key}": to_text(value) for key, value in item.items()}
        label = ",".join(sorted(f"{key}:{to_text(value)}" for key, value in item.items()))
    name = f"{step['name']}({index}:{label.replace('(', '').replace(')', '')})"
    return {**{key: value for key, value in step.items() if key != "withParam"}, "name": name}, variables
