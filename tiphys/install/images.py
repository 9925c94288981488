"""Configures the repository and pull Secret of the step image."""

import re
from importlib.metadata import version
from typing import Any

from steps.clients.kube.api import Object
from tiphys.errors import ToolError

STEP = "registry.invalid/tiphys/step"
"""Placeholder for the step image's repository in the manifests. A name under `.invalid` cannot be registered."""
NONE = "none"
"""Value of --pull-secret that removes a saved Secret name."""
_PART = r"[a-z0-9]+(?:(?:[._]|__|-+)[a-z0-9]+)*"
_REPOSITORY = re.compile(rf"(?:[A-Za-z0-9.-]+(?::[0-9]+)?/)?{_PART}(?:/{_PART})*")
"""Repository name without tag or digest, as defined by github.com/distribution/reference."""
_SECRET = re.compile(r"[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?")


def check(repository: str, pull_secret: str) -> None:
    """Raise ToolError if the image repository or the pull Secret's name is invalid. Empty values are allowed."""
    if repository and not _REPOSITORY.fullmatch(repository):
        raise ToolError(
            f"--step-image {repository!r} is not a valid repository. Use a name such as "
            "registry.example.com/dba/tiphys-step, without a tag. The tag is always the Tiphys version "
            f"({version('tiphys')})"
        )
    if pull_secret and not _SECRET.fullmatch(pull_secret):
        raise ToolError(
            f"--pull-secret {pull_secret!r} is not a valid Secret name; use `{NONE}` to remove the pull Secret"
        )


def repository_of(image: str) -> str:
    """Return the name of an image without its tag and digest."""
    return re.sub(r"(:[^:/@]*)?(@.*)?$", "", image)


def adapt(objects: list[Object], repository: str, pull_secret: str) -> list[Object]:
    """Return the objects changed to pull the step image from `repository`, using the Secret `pull_secret`."""
    if repository:
        tag = version("tiphys")
        objects = [_replaced(item, f"{STEP}:{tag}", f"{repository}:{tag}") for item in objects]
    if pull_secret:
        secrets = {"imagePullSecrets": [{"name": pull_secret}]}
        objects = [item | secrets if item["kind"] == "ServiceAccount" else item for item in objects]
    return objects


def pull_secrets(objects: list[Object]) -> set[str]:
    accounts = (item for item in objects if item["kind"] == "ServiceAccount")
    return {secret["name"] for item in accounts for secret in item.get("imagePullSecrets", [])}


def _replaced(node: Any, old: str, new: str) -> Any:
    if isinstance(node, list):
        return [_replaced(child, old, new) for child in node]
    if isinstance(node, dict):
        return {
            key: new if key == "image" and child == old else _replaced(child, old, new) for key, child in node.items()
        }
    return node
