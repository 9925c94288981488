"""Construction of a step's Pod from a container template whose variables have been substituted."""

import json
from typing import Any

from steps.clients.kube.api import Object
from tiphys.local.engine.model import (
    COMPLETED_LABEL,
    INPUT_ARTIFACTS,
    NODE_ID,
    NODE_NAME,
    ON_EXIT_LABEL,
    OUTPUTS,
    POD_FINALIZER,
    WORKFLOW_LABEL,
    any_int,
    pod_name,
)
from tiphys.local.engine.supported import IGNORED


def without_ignored(container: Object) -> Object:
    """Return the container without the fields that the local engine ignores."""
    return {key: value for key, value in container.items() if key not in IGNORED}


def build_pod(
    workflow: Object,
    spec: Object,
    node: Object,
    template: Object,
    *,
    on_exit: bool,
    deadline: int | None,
    outputs_prefix: str,
) -> Object:
    """Build the Pod for `node`.

    Args:
        spec: The workflow's effective spec.
        template: The node's template, with all variables substituted.
        on_exit: Whether the node belongs to the exit handler.
        deadline: Time limit for the pod in seconds, or None for no limit.
        outputs_prefix: Key prefix for output artifacts that do not specify a key.
    """
    meta = workflow["metadata"]
    template_metadata = template.get("metadata") or {}
    workflow_metadata = spec.get("podMetadata") or {}
    labels = {
        **(workflow_metadata.get("labels") or {}),
        **(template_metadata.get("labels") or {}),
        WORKFLOW_LABEL: meta["name"],
    }
    labels[COMPLETED_LABEL] = "false"
    if on_exit:
        labels[ON_EXIT_LABEL] = "true"
    annotations = {**(workflow_metadata.get("annotations") or {}), **(template_metadata.get("annotations") or {})}
    annotations |= {
        OUTPUTS: json.dumps(declared_outputs(template, outputs_prefix)),
        NODE_ID: node["id"],
        NODE_NAME: node["name"],
        "kubectl.kubernetes.io/default-container": "main",
    }
    if input_artifacts := _input_artifacts(node):
        annotations[INPUT_ARTIFACTS] = json.dumps(input_artifacts)
    container = without_ignored(template["container"])
    container["name"] = "main"
    pod: dict[str, Any] = {"restartPolicy": "Never", "containers": [container]}
    volumes = {item["name"]: item for item in (spec.get("volumes") or []) + (template.get("volumes") or [])}
    mounted = {item["name"] for item in container.get("volumeMounts") or []}
    if mounted:
        # Ignore a mount of an undefined volume here, because the API server or the kubelet rejects it later.
        pod["volumes"] = [volume for name, volume in volumes.items() if name in mounted]
    for field in ("serviceAccountName", "nodeSelector", "affinity"):
        if value := template.get(field) or spec.get(field):
            pod[field] = value
    if tolerations := (spec.get("tolerations") or []) + (template.get("tolerations") or []):
        pod["tolerations"] = tolerations
    limits = [seconds for seconds in (deadline, _template_deadline(template)) if seconds is not None]
    if limits:
        pod["activeDeadlineSeconds"] = min(limits)
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": pod_name(meta["name"], node["name"], template["name"]),
            "namespace": meta["namespace"],
            "labels": labels,
            "annotations": annotations,
            "finalizers": [POD_FINALIZER],
            "ownerReferences": [
                {
                    "apiVersion": "argoproj.io/v1alpha1",
                    "kind": "Workflow",
                    "name": meta["name"],
                    "uid": meta["uid"],
                    "controller": True,
                    "blockOwnerDeletion": True,
                }
            ],
        },
        "spec": pod,
    }


def declared_outputs(template: Object, prefix: str) -> Object:
    """Return the template's outputs, with an S3 key set for every artifact."""
    outputs = template.get("outputs") or {}
    artifacts = [
        {
            **item,
            "s3": {**(item.get("s3") or {}), "key": (item.get("s3") or {}).get("key") or f"{prefix}/{item['name']}"},
        }
        for item in outputs.get("artifacts") or []
    ]
    return {"parameters": outputs.get("parameters") or [], "artifacts": artifacts}


def _template_deadline(template: Object) -> int | None:
    value = template.get("activeDeadlineSeconds")
    return None if value is None else any_int(value, f"templates.{template['name']}.activeDeadlineSeconds")


def _input_artifacts(node: Object) -> list[Object]:
    return [
        {"path": item["path"], "bucket": item["s3"].get("bucket", ""), "key": item["s3"]["key"]}
        for item in (node.get("inputs") or {}).get("artifacts") or []
    ]
