"""The GitHub EventSource, which receives signed ``repository_dispatch`` events from one repository.

It is a separate overlay, so that installations that do not use GitHub do not expose the endpoint. GitHub sends this
event only to GitHub Apps, not to repository webhooks (github/docs, src/webhooks/data/fpt/repository_dispatch.json:
availability). docs/webhook.md describes how to register an App.
"""

from typing import Any

from eventsources.manifest import manifest, source_patch
from eventsources.nulls import GITHUB_PARAMETERS, null_filter
from eventsources.runbooks import PORT, with_tls
from steps.core.runbook import declarations
from workflows.building.security import events_pod

NAME = "github"
OVERLAY = "github"
"""Folder under manifests/overlays for this EventSource and its Sensor."""
EVENT = "dispatch"
ENDPOINT = "/github"
OWNER, REPOSITORY = "your-organization", "your-repository"
"""Placeholders that an installation replaces with its own repository."""
SECRET = {"name": "tiphys-github", "key": "secret"}
"""Reference to the Secret that contains the webhook's signing key. The pod cannot start without this Secret.

The reference is always set, because Argo Events skips signature checks without it.
"""
LARGEST_BODY = 128 * 1024
"""Maximum request size in bytes. GitHub allows 64 KiB of parameters, and adds repository and sender data."""


def build() -> dict[str, Any]:
    parameters = [name for runbook in declarations().values() for name in runbook.webhook or ()]
    return manifest(
        "EventSource",
        NAME,
        template=events_pod(),
        service={"ports": [{"port": PORT, "targetPort": PORT}]},
        github={
            EVENT: {
                "webhook": {
                    "endpoint": ENDPOINT,
                    "method": "POST",
                    "port": str(PORT),
                    "maxPayloadSize": LARGEST_BODY,
                },
                "webhookSecret": SECRET,
                "contentType": "json",
                "filter": null_filter(GITHUB_PARAMETERS, parameters),
                "events": ["repository_dispatch"],
                "repositories": [{"owner": OWNER, "names": [REPOSITORY]}],
            }
        },
    )


def patches() -> dict[str, dict[str, Any]]:
    """Return the overlay patches for this EventSource, by file name."""
    github = build()["spec"]["github"][EVENT]
    # Argo's schema requires `events` on every hook, even in a patch.
    patched = {"webhook": with_tls(github["webhook"]), "events": github["events"]}
    patch = source_patch(NAME, github={EVENT: patched})
    return {"webhook-tls/component/github.yaml": patch}
