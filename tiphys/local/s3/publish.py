"""Publish the S3 server to workflows as a credentials Secret and as Argo's default artifact repository."""

from typing import Any

import yaml

from tiphys.local.api.client import Kube
from tiphys.local.api.errors import AlreadyExists
from tiphys.local.api.objects import opaque_secret
from tiphys.local.process.settings import NAMESPACE
from tiphys.local.s3.credentials import Credentials

SECRET = "tiphys-s3"
REPOSITORIES = "artifact-repositories"
"""Name of the ConfigMap from which Argo reads a namespace's artifact repositories."""


def secret(credentials: Credentials) -> dict[str, Any]:
    """Return the Secret that supplies the steps' S3 environment variables."""
    values = {
        "accessKey": credentials.access_key,
        "secretKey": credentials.secret_key,
        "endpoint": credentials.endpoint,
        "region": credentials.region,
        "bucket": credentials.bucket,
    }
    return opaque_secret({"name": SECRET, "namespace": NAMESPACE}, values)


def repositories(credentials: Credentials) -> dict[str, Any]:
    """Return the ConfigMap that defines the default artifact repository, in the format that Argo documents."""
    scheme, _, address = credentials.endpoint.partition("://")
    repository = {
        "s3": {
            "bucket": credentials.bucket,
            "endpoint": address,
            "insecure": scheme == "http",
            "region": credentials.region,
            "keyFormat": "runs/{{workflow.name}}/{{pod.name}}",
            "accessKeySecret": {"name": SECRET, "key": "accessKey"},
            "secretKeySecret": {"name": SECRET, "key": "secretKey"},
        }
    }
    return {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {
            "name": REPOSITORIES,
            "namespace": NAMESPACE,
            "annotations": {"workflows.argoproj.io/default-artifact-repository": "default"},
        },
        "data": {"default": yaml.safe_dump(repository, sort_keys=False)},
    }


async def publish(kube: Kube, credentials: Credentials) -> None:
    """Create or update the S3 Secret, the artifact repository ConfigMap and their namespace."""
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}}
    await _put(kube, "namespaces", namespace)
    await _put(kube, "secrets", secret(credentials))
    await _put(kube, "configmaps", repositories(credentials))


async def _put(kube: Kube, resource: str, obj: dict[str, Any]) -> None:
    try:
        await kube.create(resource, obj)
    except AlreadyExists:
        if "data" in obj:
            meta = obj["metadata"]
            await kube.patch(resource, meta["name"], {"data": obj["data"]}, meta["namespace"])
