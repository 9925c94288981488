"""The objects with credentials: the webhook's token, the S3 keys, and the S3 settings for Argo's artifacts.

Credentials are never printed, and never read from the command line, where other users of the machine can see them.
"""

import secrets
from collections.abc import Mapping
from dataclasses import dataclass, field
from urllib.parse import urlsplit

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.s3.settings import SECRET as S3_SECRET
from steps.clients.s3.settings import Settings
from tiphys.clients.objects import ObjectClient, display_name
from tiphys.clients.s3 import TIMEOUT_SECONDS
from tiphys.errors import ToolError
from tiphys.install import applyset, artifacts
from tiphys.install.plan import GIVEN
from tiphys.local.api.objects import opaque_secret
from tiphys.yaml_text import as_yaml

WEBHOOK = "tiphys-webhook"
GITHUB = "tiphys-github"
REPOSITORIES = "artifact-repositories"
TOKEN_BYTES = 32
AWS = "s3.amazonaws.com"
KEYS_HELP = "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or use --s3-keys stdin or --s3-keys none"


@dataclass(frozen=True)
class S3:
    """The S3 bucket for reports and backups.

    Attributes:
        endpoint: URL of the server, or "" for AWS.
        region: Region, or "" to let the client detect it.
        access_key: Access key ID, or "" if the steps use a workload identity.
        token: Session token for temporary keys.
        ca: CA certificates in PEM format, or "" to trust the public CAs.
    """

    bucket: str
    endpoint: str = ""
    region: str = ""
    access_key: str = field(default="", repr=False)
    secret_key: str = field(default="", repr=False)
    token: str = field(default="", repr=False)
    ca: str = field(default="", repr=False)

    def settings(self) -> Settings:
        """Return the S3 `Settings` that a step would read. Raise BadParameters if a value is invalid."""
        environment = {
            "S3_BUCKET": self.bucket,
            "S3_ENDPOINT": self.endpoint,
            "S3_REGION": self.region,
            "AWS_ACCESS_KEY_ID": self.access_key,
            "AWS_SECRET_ACCESS_KEY": self.secret_key,
            "AWS_SESSION_TOKEN": self.token,
            "S3_CA_BUNDLE": self.ca,
            "S3_TIMEOUT_SECONDS": str(TIMEOUT_SECONDS),
        }
        return Settings.read(environment)

    def data(self) -> dict[str, str]:
        """Return the data for the S3 Secret, omitting empty values."""
        values = {
            "bucket": self.bucket,
            "endpoint": self.endpoint,
            "region": self.region,
            "accessKey": self.access_key,
            "secretKey": self.secret_key,
            "sessionToken": self.token,
            "caBundle": self.ca,
        }
        return {key: value for key, value in values.items() if value}

    @property
    def port(self) -> int:
        url = urlsplit(self.endpoint or f"https://{AWS}")
        return url.port or (80 if url.scheme == "http" else 443)


def keys(source: str, environment: Mapping[str, str], stdin: str) -> dict[str, str]:
    """Read the S3 keys.

    Args:
        source: ``env``, ``stdin`` (two lines, or three with a session token) or ``none``.

    Raises:
        ToolError: A key is missing.
    """
    if source == "none":
        return {}
    if source == "stdin":
        values = stdin.split()
        if len(values) not in (2, 3):
            raise ToolError(
                f"stdin has {len(values)} words; expected the access key, the secret key, and the session token if "
                "there is one, each on its own line"
            )
    else:
        names = ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN")
        values = [value for name in names if (value := environment.get(name, ""))]
        if not all(environment.get(name) for name in names[:2]):
            raise ToolError(f"the S3 keys are missing: {KEYS_HELP}")
    return dict(zip(("access_key", "secret_key", "token"), values, strict=False))


def _secret(name: str, data: Mapping[str, str]) -> Object:
    metadata = {"name": name, "labels": {"app.kubernetes.io/part-of": "tiphys"}, "annotations": {GIVEN: "true"}}
    return opaque_secret(metadata, data)


def generated_secrets(objects: list[Object]) -> list[Object]:
    """Return a Secret with a new value for each token and signing secret that the EventSources refer to."""
    generated = {}
    for source in (item for item in objects if item["kind"] == "EventSource"):
        namespace = Meta(source).namespace
        for section, field_name in (("webhook", "authSecret"), ("github", "webhookSecret")):
            for route in (source["spec"].get(section) or {}).values():
                if reference := route.get(field_name):
                    secret = _secret(reference["name"], {reference["key"]: secrets.token_urlsafe(TOKEN_BYTES)})
                    secret["metadata"]["namespace"] = namespace
                    generated[namespace, reference["name"]] = secret
    return list(generated.values())


def s3_objects(s3: S3, own_repository: bool) -> list[Object]:
    """Return the S3 Secret for the steps, and the ConfigMap for Argo's artifact repository.

    Args:
        own_repository: Whether to configure a repository just for Tiphys, instead of the namespace's default one.
    """
    url = urlsplit(s3.endpoint or f"https://{AWS}")
    repository: Object = {
        "bucket": s3.bucket,
        "endpoint": url.netloc,
        "insecure": url.scheme == "http",
        "keyFormat": "runs/{{workflow.name}}/{{pod.name}}",
    }
    if s3.region:
        repository["region"] = s3.region
    if s3.access_key:
        repository["accessKeySecret"] = {"name": S3_SECRET, "key": "accessKey"}
        repository["secretKeySecret"] = {"name": S3_SECRET, "key": "secretKey"}
    else:
        repository["useSDKCreds"] = True
    if s3.token:
        repository["sessionTokenSecret"] = {"name": S3_SECRET, "key": "sessionToken"}
    if s3.ca:
        repository["caSecret"] = {"name": S3_SECRET, "key": "caBundle"}
    config: Object = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {
            "name": REPOSITORIES,
            "labels": {"app.kubernetes.io/part-of": "tiphys"},
            "annotations": {GIVEN: "true", "workflows.argoproj.io/default-artifact-repository": "default"},
        },
        "data": {"default": as_yaml({"s3": repository})},
    }
    if own_repository:
        config["metadata"] |= {"name": artifacts.CONFIG_MAP, "annotations": {GIVEN: "true"}}
    return [_secret(S3_SECRET, s3.data()), config]


def refuse_unmanaged(kube: ObjectClient, objects: list[Object]) -> None:
    """Raise ToolError if one of the objects already exists and was not created by `tiphys install`."""
    for manifest in objects:
        live = kube.find_object(manifest)
        if live is not None and not applyset.is_member(live, kube.namespace):
            raise ToolError(
                f"{display_name(manifest)} in namespace {kube.namespace} was not created by `tiphys install`, so it "
                "was not changed. Change or delete it yourself, or leave out the --s3 options"
            )
