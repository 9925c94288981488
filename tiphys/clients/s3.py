"""Opens the S3 bucket from the user's machine, with the settings that the steps use in the cluster.

If the Secret has no keys because the steps use a workload identity, the user's own AWS credentials are used.
"""

import atexit
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from typing import Any

from steps.clients.kube.errors import ApiError, Forbidden, NotFound
from steps.clients.kube.pods import is_ready, name_of
from steps.clients.kube.port_forward import LOOPBACK, forward
from steps.clients.s3 import gateway
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.retry import Origins, translate_errors
from steps.clients.s3.settings import CONFIG_MAP, SECRET, VARIABLES, Settings, check_key_names
from steps.core.errors import BadParameters, StepError
from tiphys.clients.secret_names import secret_name
from tiphys.clients.user import UserClient
from tiphys.errors import ToolError

TIMEOUT_SECONDS = 15.0
REPORTS_SECRET = "tiphys-reports"
"""The optional Secret that delegates may read. Its S3 key is limited to the folder of the runs."""


class GatewayForbidden(Forbidden):
    """The user may not forward a port to the pod of the backup volume."""


@contextmanager
def bucket_of(cluster: UserClient, endpoint: str | None = None) -> Iterator[Bucket]:
    """Yield the bucket that stores a cluster's backups and reports.

    Args:
        endpoint: URL to use instead of the one in the Secret ``tiphys-s3``, which may be cluster-internal.

    Raises:
        ToolError: The Secret is missing or invalid, or an S3 request fails.
    """
    with open_bucket(settings_of(cluster, endpoint)) as bucket:
        yield bucket


@contextmanager
def reports_bucket(cluster: UserClient, endpoint: str | None = None) -> Iterator[Bucket]:
    """Yield the folder of the runs, with the key of `REPORTS_SECRET` if the user has it, or else the steps' key."""
    try:
        values = cluster.secret(REPORTS_SECRET)
    except Forbidden, NotFound:
        settings = settings_of(cluster, endpoint)
    else:
        settings = settings_from(cluster, REPORTS_SECRET, values, endpoint)
    # `open_bucket` lists the prefix, and the key for reports may list only this folder.
    with open_bucket(replace(settings, prefix=f"{settings.prefix}runs/")) as bucket:
        yield bucket


@contextmanager
def open_bucket(settings: Settings, shared_client: Any = None) -> Iterator[Bucket]:
    """Check that a bucket is accessible, and yield it.

    Args:
        shared_client: Client to use instead of a new one. The caller closes it.

    Raises:
        ToolError: An S3 request fails. The original StepError is the cause.
    """
    try:
        client = shared_client or settings.client(32)
        bucket = Bucket(
            client, settings.bucket, write=settings.write, checksum=settings.checksum, prefix=settings.prefix
        )
        try:
            # Test access with a single request and no retries, because the user is waiting.
            with translate_errors("list", settings.bucket):
                client.list_objects_v2(Bucket=settings.bucket, Prefix=settings.prefix, MaxKeys=1)
            yield bucket
        finally:
            if shared_client is None:
                bucket.close()
    except ToolError, ApiError:
        raise
    except StepError as error:
        raise ToolError(f"{error}{_hint(settings, error)}") from error


def settings_of(cluster: UserClient, endpoint: str | None = None) -> Settings:
    """Return the S3 settings from the cluster's Secret and ConfigMap.

    Raises:
        ToolError: The Secret is missing, or the settings are invalid.
    """
    name = secret_name(cluster, SECRET)
    try:
        secret = cluster.secret(name)
    except NotFound as error:
        raise ToolError(
            f"the S3 settings are missing: there is no Secret {name} in namespace {cluster.namespace}"
        ) from error
    except Forbidden as error:
        # The usual advice is to ask for the permission, which would give the user far more than they need.
        raise Forbidden(
            f"not allowed (403) to read the Secret {name} in namespace {cluster.namespace}. Its keys can delete every "
            "backup, so ask an administrator to run this command. For `tiphys report`, they can give you the Secret "
            f"{REPORTS_SECRET} instead (docs/access.md#reports)"
        ) from error
    return settings_from(cluster, name, secret, endpoint)


def settings_from(cluster: UserClient, name: str, secret: Mapping[str, str], endpoint: str | None = None) -> Settings:
    """Return the S3 settings from the values of the Secret `name` and the cluster's ConfigMap, or raise ToolError."""
    try:
        data: Mapping[str, str] = cluster.config_map(CONFIG_MAP)
    except NotFound:
        data = {}
    origins = {SECRET: secret, CONFIG_MAP: data}
    environment = {variable.name: origins[variable.origin].get(variable.key, "") for variable in VARIABLES}
    if endpoint:
        environment["S3_ENDPOINT"] = endpoint
    elif environment["S3_ENDPOINT"] == gateway.endpoint(cluster.namespace):
        try:
            environment["S3_ENDPOINT"] = _forward_to_gateway(cluster)
        except Forbidden as error:
            raise GatewayForbidden(str(error)) from error
    try:
        check_key_names(name, secret)
        settings = Settings.read(environment, Origins(name))
    except BadParameters as error:
        raise ToolError(str(error)) from error
    return replace(settings, timeout=min(settings.timeout, TIMEOUT_SECONDS))


def _forward_to_gateway(cluster: UserClient) -> str:
    """Return a local URL of the backup volume's gateway, which works until the process ends."""
    selector = f"app.kubernetes.io/name={gateway.NAME}"
    if not (pod := next(filter(is_ready, cluster.all("pods", selector)), None)):
        raise ToolError(f"the backup volume has no ready pod: kubectl -n {cluster.namespace} get pods -l {selector}")
    stack = ExitStack()
    atexit.register(stack.close)
    return f"http://{LOOPBACK}:{stack.enter_context(forward(cluster, name_of(pod), gateway.PORT))}"


def _hint(settings: Settings, error: StepError) -> str:
    if error.exit_code != 75:
        return ""
    endpoint = settings.endpoint or "AWS"
    return (
        f"  Check that S3 is up (`tiphys status`). If {endpoint} is reachable only inside the cluster, forward a "
        "port to it (kubectl port-forward) and add --endpoint http://127.0.0.1:PORT."
    )
