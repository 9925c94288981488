"""Checks the Secret with which delegates read reports."""

import secrets
from collections.abc import Callable, Iterator
from contextlib import suppress

from steps.clients.kube.errors import Forbidden, NotFound
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.inventory import list_page
from steps.clients.s3.retry import ObjectNotFound, is_denied
from steps.clients.s3.settings import CONFIG_MAP
from steps.core.errors import StepError
from tiphys.clients.objects import ObjectClient
from tiphys.clients.s3 import REPORTS_SECRET, bucket_of, reports_bucket, settings_from
from tiphys.doctor.findings import ERROR, OK, WARNING, Finding
from tiphys.errors import ToolError
from tiphys.install import existing
from tiphys.install.report_encryption import SECRET_SETTING

_CHECK = "reports-key"
_FOLDERS = {"backups": "backups/", "binlogs": "binlogs/", "temporary dumps": "runs/.doctor/recover-table.doctor/"}
_FIX = ("see docs/access.md#reports for the Secret and the bucket policy",)


def artifact_secret(kube: ObjectClient) -> Iterator[Finding]:
    """Yield an error if the Secret that Argo is to mount in the steps' pods does not exist."""
    settings = existing.find(kube, "v1", "ConfigMap", CONFIG_MAP) or {}
    name = (settings.get("data") or {}).get(SECRET_SETTING, "").strip()
    with suppress(Forbidden):
        if name and not kube.find_object({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}}):
            text = f"{SECRET_SETTING} names the Secret {name}, which does not exist, so steps with reports cannot start"
            yield Finding(_CHECK, ERROR, text, _FIX, blocks=True)


def check(kube: ObjectClient) -> Iterator[Finding]:
    """Warn if the key in `REPORTS_SECRET` does not work, or reaches more than reports."""
    try:
        values = kube.secret(REPORTS_SECRET)
    except Forbidden, NotFound:
        return
    try:
        settings = settings_from(kube, REPORTS_SECRET, values)
        if settings.access_key is None:
            # The requests would test the credentials of this machine instead.
            raise ToolError("it has no accessKey")
        with reports_bucket(kube) as reports, bucket_of(kube) as stored:
            excess = list(_excess_rights(reports.root(reports.name), stored.own))
    except StepError as error:
        yield Finding(_CHECK, WARNING, f"Secret {REPORTS_SECRET} could not be checked: {error}", _FIX)
        return
    if excess:
        text = f"every delegate may read Secret {REPORTS_SECRET}, whose key can {', '.join(excess)}"
        yield Finding(_CHECK, WARNING, text, _FIX)
    else:
        yield Finding(_CHECK, OK, f"the key in Secret {REPORTS_SECRET} cannot read or delete backups")


def _excess_rights(limited: Bucket, stored: Bucket) -> Iterator[str]:
    """Try the key of `limited` in the folders with table data. `stored` is the bucket as the steps see it."""
    for content, folder in _FOLDERS.items():
        absent = f"{folder}.doctor-{secrets.token_hex(6)}"
        # Prefer an object that exists, because AWS denies reading a missing one to a key that may not list.
        sample = next((each.key for each in list_page(stored, folder, "") if each.size), absent)
        if _is_allowed(lambda key: limited.head(key, 1), stored.full_key(sample)):
            yield f"read {content}"
        if _is_allowed(limited.delete, stored.full_key(absent)):
            yield f"delete {content}"


def _is_allowed(request: Callable[[str], object], key: str) -> bool:
    try:
        request(key)
    except ObjectNotFound:
        return True
    except StepError as error:
        if is_denied(error):
            return False
        raise
    return True
