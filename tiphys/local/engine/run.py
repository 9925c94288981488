"""The mutable state of one workflow reconciliation: nodes, variables and pending actions."""

import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from steps.clients.kube.api import Object
from steps.core.timestamps import format_time
from tiphys.local.engine.locks import Locks
from tiphys.local.engine.model import PodView, SpecError, any_int, failed, fulfilled, merged, node_id, pod_name
from tiphys.local.engine.scope import Variables
from tiphys.local.engine.spec import Lookup, find_template
from tiphys.local.engine.supported import check_spec, without_nulls


class NodeError(Exception):
    """A workflow node could not be run and has been marked as Error. Its parent fails with the same message."""


class ParallelismReached(Exception):
    """A parallelism limit was reached, so a workflow node cannot be created yet."""


@dataclass(frozen=True)
class Place:
    """The position of a node in a workflow's node tree.

    Attributes:
        context: Where template names are looked up, such as ``namespaced/<template>`` for a WorkflowTemplate. An empty
            string means the workflow's own templates.
        boundary: ID of the enclosing Steps node.
        on_exit: Whether the node belongs to the exit handler.
        limit: Maximum number of active nodes in the enclosing Steps node, or None for no limit.
    """

    context: str
    boundary: str = ""
    on_exit: bool = False
    limit: int | None = None


@dataclass
class Run:
    """The state of one reconciliation. `workflow` is a private copy that is modified in place."""

    workflow: Object
    spec: Object
    globals: Variables
    pods: Mapping[str, PodView]
    lookup: Lookup
    locks: Locks
    now: datetime
    create: list[Object] = field(default_factory=list)
    stop: list[str] = field(default_factory=list)
    wake: datetime | None = None

    @classmethod
    def copy_of(cls, workflow: Object) -> Object:
        """Return a copy of `workflow` whose metadata and status can be modified.

        The copy shares `spec` and `status.storedWorkflowTemplateSpec` with the original. The engine never modifies
        these two fields, and they would be expensive to copy and compare.
        """
        status = workflow.get("status") or {}
        copied = {key: value for key, value in status.items() if key != "storedWorkflowTemplateSpec"}
        # Copy the metadata and status with a JSON round trip, which is several times faster than `copy.deepcopy`.
        metadata, copied = json.loads(json.dumps([workflow["metadata"], copied]))
        if "storedWorkflowTemplateSpec" in status:
            copied["storedWorkflowTemplateSpec"] = status["storedWorkflowTemplateSpec"]
        return {**workflow, "metadata": metadata, "status": copied}

    @property
    def priority(self) -> int:
        """The priority in lock queues. As in Argo, that of a referenced WorkflowTemplate is ignored."""
        return any_int(self.workflow["spec"].get("priority", 0), "spec.priority")

    @property
    def name(self) -> str:
        return str(self.workflow["metadata"]["name"])

    @property
    def status(self) -> Object:
        status: Object = self.workflow.setdefault("status", {})
        return status

    @property
    def nodes(self) -> dict[str, Object]:
        nodes: dict[str, Object] = self.status.setdefault("nodes", {})
        return nodes

    @property
    def shutdown(self) -> str:
        """The shutdown strategy (Stop or Terminate), or an empty string if no shutdown was requested."""
        return str((self.workflow.get("spec") or {}).get("shutdown") or "")

    def may_execute(self, on_exit: bool) -> bool:
        """Return whether the workflow's shutdown strategy allows a node to run.

        `Stop` allows only the exit handler to run, and `Terminate` allows nothing to run.
        """
        return not self.shutdown or (self.shutdown == "Stop" and on_exit)

    def wake_at(self, when: datetime) -> None:
        """Request another reconciliation at `when`, unless an earlier one is already requested."""
        self.wake = min(self.wake or when, when)

    def node(self, name: str) -> Object | None:
        return self.nodes.get(node_id(self.name, name))

    def add(self, name: str, kind: str, ref: Object, place: Place, phase: str, message: str = "") -> Object:
        """Create a node. `ref` contains the `template` or `templateRef` field of the step that the node runs."""
        boundary = self.nodes.get(place.boundary)
        display_name = name.removeprefix(boundary["name"]) if boundary else name
        if boundary and display_name.startswith("[") and "." in display_name:
            display_name = display_name.split(".", 1)[1]
        node: Object = {
            "id": node_id(self.name, name),
            "name": name,
            "displayName": display_name.removeprefix("."),
            "type": kind,
            "templateScope": place.context or f"local/{self.name}",
            "phase": phase,
            "startedAt": format_time(self.now),
            "finishedAt": None,
        }
        for key, source in (("templateName", "template"), ("templateRef", "templateRef")):
            if ref.get(source):
                node[key] = ref[source]
        if place.boundary:
            node["boundaryID"] = place.boundary
        if message:
            node["message"] = message
        if phase in ("Succeeded", "Failed", "Error", "Skipped", "Omitted"):
            node["finishedAt"] = node["startedAt"]
        self.nodes[node["id"]] = node
        return node

    def mark(self, node: Object, phase: str, message: str | None = None) -> Object:
        """Set a node's phase, and its message if one is given."""
        node["phase"] = phase
        if message is not None:
            node.pop("message", None)
            if message:
                node["message"] = message
        if fulfilled(node) and not node.get("finishedAt"):
            node["finishedAt"] = format_time(self.now)
        return node

    def child(self, parent: Object, child: Object) -> None:
        children = parent.setdefault("children", [])
        if child["id"] not in children:
            children.append(child["id"])

    def children(self, node: Object) -> list[Object]:
        return [self.nodes[key] for key in node.get("children") or [] if key in self.nodes]

    def outbound(self, node: Object) -> list[Object]:
        """Return the last nodes to run within `node`, which Argo calls its outbound nodes.

        They become the parents of the next step group.
        """
        if node["type"] in ("Pod", "Skipped", "Suspend"):
            return [node]
        if node["type"] == "Retry":
            children = self.children(node)
            return self.outbound(children[-1]) if children else [node]
        last_nodes = [self.nodes[key] for key in node.get("outboundNodes") or [] if key in self.nodes]
        return [
            end for last_node in last_nodes for end in ([last_node] if last_node is node else self.outbound(last_node))
        ] or [node]

    def in_exit_handler(self, node: Object) -> bool:
        exit_name = f"{self.name}.onExit"
        return bool(node["name"] == exit_name or node["name"].startswith((f"{exit_name}[", f"{exit_name}(")))

    def export(self, node: Object) -> None:
        """Copy each output of `node` that has a `globalName` to the workflow's outputs."""
        for part in ("parameters", "artifacts"):
            for item in (node.get("outputs") or {}).get(part) or []:
                if not item.get("globalName") or (part == "parameters" and "value" not in item):
                    continue
                keys = ("value",) if part == "parameters" else ("s3", "archive", "optional")
                published = {key: item[key] for key in keys if key in item}
                published["name"] = item["globalName"]
                outputs = self.status.setdefault("outputs", {}).setdefault(part, [])
                outputs[:] = [other for other in outputs if other["name"] != published["name"]] + [published]
                value: Any = published["value"] if part == "parameters" else published
                self.globals[f"workflow.outputs.{part}.{published['name']}"] = value

    def resolve(self, ref: Object, context: str) -> tuple[Object, str]:
        """Return the template that a step refers to, and the template's context (see `Place.context`).

        An external template is stored in the workflow's status on first use, so later edits do not affect the run.

        Raises:
            SpecError: The template does not exist or has an unsupported field.
        """
        name = ref.get("template", "")
        if reference := ref.get("templateRef"):
            kind = "cluster" if reference.get("clusterScope") else "namespaced"
            context, name = f"{kind}/{reference['name']}", reference["template"]
        if not context:
            template = next((item for item in self.spec["templates"] if item["name"] == name), None)
        else:
            stored = self.status.setdefault("storedTemplates", {})
            key = f"{context}/{name}"
            if key not in stored:
                kind, owner = context.split("/", 1)
                owner_spec = find_template({"name": owner, "clusterScope": kind == "cluster"}, self.lookup)
                if errors := check_spec(owner_spec, f"WorkflowTemplate {owner}: spec"):
                    raise SpecError("; ".join(errors))
                for item in owner_spec.get("templates") or []:
                    if item["name"] == name:
                        stored[key] = without_nulls(item)
            template = stored.get(key)
        if template is None:
            raise SpecError(f"template {name!r} not found in {context or 'the workflow'}")
        if defaults := self.spec.get("templateDefaults"):
            template = merged({key: value for key, value in defaults.items() if key != "name"}, template)
        return template, context

    def check_pods(self) -> None:
        """Raise ParallelismReached if the workflow's parallelism limit does not allow another pod."""
        limit = self.spec.get("parallelism")
        if limit is None:
            return
        active = sum(node["type"] == "Pod" for node in self._active())
        if active >= any_int(limit, "spec.parallelism"):
            raise ParallelismReached

    def check_siblings(self, place: Place) -> None:
        """Raise ParallelismReached if the enclosing Steps node's parallelism limit does not allow another node."""
        if place.limit is None:
            return
        # Count each step once, by skipping the nodes of retry attempts and step groups.
        siblings = [node for node in self._active() if node.get("boundaryID") == place.boundary]
        active = [node for node in siblings if node["type"] != "StepGroup" and not node.get("nodeFlag")]
        if len(active) >= place.limit:
            raise ParallelismReached

    def _active(self) -> list[Object]:
        """Return the workflow's unfinished nodes, except for nodes that are waiting for a lock."""
        return [
            node
            for node in self.nodes.values()
            if not fulfilled(node) and "waiting" not in (node.get("synchronizationStatus") or {})
        ]

    def failures(self) -> list[Object]:
        """Return the failed nodes in the format of ``workflow.failures``."""
        keys = ("displayName", "message", "templateName", "phase", "finishedAt")
        return [
            {key: node.get(key) or "" for key in keys}
            | {"podName": pod_name(self.name, node["name"], node.get("templateName", ""))}
            for node in self.nodes.values()
            if failed(node)
        ]
