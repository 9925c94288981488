"""Checks the pull Secret of the step image."""

from collections.abc import Iterator

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden, NotFound
from tiphys.clients.objects import ObjectClient
from tiphys.doctor.findings import OK, WARNING, Finding
from tiphys.install.images import pull_secrets

KEY = ".dockerconfigjson"


def check(kube: ObjectClient, objects: list[Object]) -> Iterator[Finding]:
    """Check each image pull Secret that the ServiceAccounts in `objects` refer to."""
    for name in sorted(pull_secrets(objects)):
        fix = (
            "create it so that the step image can be pulled:",
            f"kubectl -n {kube.namespace} create secret generic {name} \\",
            f"  --type=kubernetes.io/dockerconfigjson --from-file={KEY}=$HOME/.docker/config.json",
        )
        try:
            # Do not decode the Secret's values, which may be binary. Only the key names are needed.
            data = kube.get("secrets", name).get("data") or {}
        except Forbidden:
            yield Finding(
                "pull-secret", WARNING, f"you do not have permission to read Secret {name} in {kube.namespace}"
            )
        except NotFound:
            yield Finding("pull-secret", WARNING, f"no Secret {name} in {kube.namespace}", fix)
        else:
            if KEY in data:
                yield Finding("pull-secret", OK, f"Secret {name} exists")
            else:
                keys = ", ".join(sorted(data)) or "nothing"
                text = f"Secret {name} has no key {KEY} (it has {keys})"
                yield Finding("pull-secret", WARNING, text, fix)
