"""Checks that the S3 bucket is reachable from this machine with the steps' settings."""

from contextlib import suppress
from dataclasses import replace
from urllib.parse import urlsplit

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden, NotFound
from steps.clients.kube.kubectl import FIELD_MANAGER_OPTION
from steps.clients.kube.metadata import Meta
from steps.clients.s3 import gateway
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.folders import FOLDER
from steps.clients.s3.retry import ObjectUnreadable, is_denied, translate_errors
from steps.clients.s3.settings import CONFIG_MAP, SECRET, VARIABLES, Settings
from steps.core.errors import StepError
from tiphys.clients.objects import ObjectClient
from tiphys.clients.s3 import GatewayForbidden, open_bucket, settings_of
from tiphys.clients.secret_names import secret_name
from tiphys.doctor.findings import ERROR, OK, WARNING, Finding
from tiphys.errors import ToolError
from tiphys.install.credentials import S3

_CLUSTER_DOMAINS = (".svc", ".svc.cluster.local", ".cluster.local")
_TYPE_LABEL, _PARAMETER = "workflows.argoproj.io/configmap-type", "Parameter"
_ARGO_KEYS = ("accessKey", "secretKey", "sessionToken")
_VOLUME = "backups go to a volume, which is no disaster recovery; copy it off-site with rclone (docs/backup-volume.md)"
_INSTALL_COMMAND = (
    "AWS_ACCESS_KEY_ID=... AWS_SECRET_ACCESS_KEY=... \\",
    "  tiphys install --s3-bucket NAME --s3-endpoint URL",
)


def check(kube: ObjectClient, s3: S3 | None) -> Finding:  # noqa: C901
    """Check the bucket with the settings in `s3`, or with the cluster's S3 Secret if `s3` is None."""
    if s3 and s3.endpoint == gateway.endpoint(kube.namespace):  # The install has yet to start the gateway.
        return Finding("s3", WARNING, _VOLUME)
    config_map = _config_map(kube)
    try:
        settings = settings_to_check(kube, s3)
    except GatewayForbidden as error:
        return Finding("s3", WARNING, str(error), (_VOLUME,))
    except Forbidden:
        return Finding("s3", WARNING, f"you do not have permission to read Secret {SECRET} in {kube.namespace}")
    except StepError as error:
        if not isinstance(error.__cause__, NotFound):
            return Finding("s3", ERROR, str(error))
        text = f"no Secret {SECRET} in {kube.namespace}, so runs cannot store reports or backups and will fail"
        return Finding(
            "s3", ERROR, text, ("install with --backup-volume SIZE, or configure a bucket:", *_INSTALL_COMMAND)
        )
    if settings.prefix and Meta(config_map).labels.get(_TYPE_LABEL) != _PARAMETER:
        text = f"Argo cannot read s3-prefix from {CONFIG_MAP}, so it stores reports outside the prefix"
        label = (
            f"kubectl -n {kube.namespace} label --overwrite configmap {CONFIG_MAP} \\",
            f"  {_TYPE_LABEL}={_PARAMETER} {FIELD_MANAGER_OPTION}",
        )
        return Finding("s3", ERROR, text, label)
    folder = f"folder {settings.prefix} of " if settings.prefix else ""
    location = f"{folder}bucket {settings.bucket} at {settings.endpoint or 'AWS'}"
    try:
        with open_bucket(settings) as bucket:
            if settings.bucket == gateway.NAME:
                return Finding("s3", OK, "the gateway of the backup volume is reachable", (_VOLUME,))
            return Finding("s3", OK, f"{location} is reachable from this machine", _note_on_unprefixed(bucket))
    except StepError as error:
        cause = error.__cause__
        host = urlsplit(settings.endpoint or "").hostname or ""
        is_unreachable = isinstance(cause, StepError) and cause.exit_code == 75
        if host.endswith(_CLUSTER_DOMAINS):
            # Report only a warning, because this check cannot reach a cluster-internal host from outside the cluster.
            # An HTTP error from such a host is also only a warning, because a proxy may have sent the response.
            return Finding(
                "s3", WARNING, f"{location} has a cluster-internal address and cannot be checked from this machine"
            )
        text = str(cause) if cause else str(error)
        if settings.access_key is None and not is_unreachable:
            return Finding(
                "s3", WARNING, f"{location} was checked without keys, because the pods use a workload identity: {text}"
            )
        if isinstance(cause, StepError) and is_denied(cause):
            return Finding(
                "s3", ERROR, text, (f"if the keys are limited to a folder, check s3-prefix in {CONFIG_MAP}",)
            )
        return Finding("s3", ERROR, text)


def _config_map(kube: ObjectClient) -> Object:
    """Return the settings ConfigMap, or an empty ConfigMap if it cannot be read."""
    wanted = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": CONFIG_MAP}}
    with suppress(Forbidden):
        return kube.find_object(wanted) or wanted
    return wanted


def settings_to_check(kube: ObjectClient, s3: S3 | None) -> Settings:
    """Return the settings that the steps have, or will have after an install with `s3`."""
    if s3 is None:
        settings = settings_of(kube)
        _require_exact_keys(kube)
        return settings
    data = _config_map(kube).get("data") or {}
    environment = {each.name: data.get(each.key, "") for each in VARIABLES if each.origin == CONFIG_MAP}
    tuned = Settings.read({"S3_BUCKET": s3.bucket, **environment})
    return replace(
        s3.settings(), prefix=tuned.prefix, write=tuned.write, checksum=tuned.checksum, path_style=tuned.path_style
    )


def _require_exact_keys(kube: ObjectClient) -> None:
    """The steps ignore white space around a key, but Argo signs its uploads with it."""
    name = secret_name(kube, SECRET)
    values = kube.secret(name)
    padded = [key for key in _ARGO_KEYS if key in values and values[key] != values[key].strip()]
    if padded:
        raise ToolError(
            f"Secret {name} has a line break or spaces around {' and '.join(padded)}, so Argo cannot upload reports. "
            "Create it again with --from-env-file, as in docs/s3.md"
        )


def _note_on_unprefixed(bucket: Bucket) -> tuple[str, ...]:
    if bucket.unprefixed is not None:
        try:
            with translate_errors("list", bucket.name):
                bucket.client.list_objects_v2(Bucket=bucket.name, Prefix=f"{FOLDER}/", MaxKeys=1)
        except ObjectUnreadable:
            return ("access outside the folder is denied, so any backups there are ignored",)
    return ()
