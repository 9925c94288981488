"""Reads and validates the S3 settings in the environment, and creates a boto3 client from them.

The templates set the environment from the Secret ``tiphys-s3`` (bucket location and credentials) and the ConfigMap
``tiphys-settings`` (client options). `VARIABLES` lists all settings, and docs/settings.md documents them.
"""

import atexit
import configparser
import os
import re
import tempfile
import threading
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime
from email.utils import parsedate_to_datetime
from functools import cache
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import urlsplit

lazy import boto3
lazy import botocore.session
lazy from botocore.config import Config
lazy from botocore.exceptions import NoRegionError, ProfileNotFound
lazy from botocore.loaders import create_loader
lazy from botocore.utils import parse_timestamp

from steps.clients.proxy import bypasses_proxy
from steps.clients.s3.listings import check_listings
from steps.clients.s3.prefix import parse_prefix
from steps.clients.s3.retry import Origins
from steps.clients.s3.small_objects import add_route_to_listings
from steps.clients.s3.time_limits import time_limits
from steps.clients.s3.upload import send_small_body_at_once
from steps.core.errors import BadParameters
lazy from steps.clients.s3.fenced_connections import fence_connections

_DEFAULT_ORIGINS = Origins()
SECRET, CONFIG_MAP = _DEFAULT_ORIGINS.secret, _DEFAULT_ORIGINS.options


class Variable(NamedTuple):
    """An environment variable, the Secret or ConfigMap key that sets it, and its description."""

    name: str
    origin: str
    key: str
    needed: bool
    help: str


VARIABLES = (
    Variable("S3_BUCKET", SECRET, "bucket", True, "Name of the bucket."),
    Variable("S3_ENDPOINT", SECRET, "endpoint", False, "Server URL, with http:// or https://. Default: AWS."),
    Variable("S3_REGION", SECRET, "region", False, "Region for signing requests. Default: detected by boto3."),
    Variable("AWS_ACCESS_KEY_ID", SECRET, "accessKey", False, "Access key ID. Default: profile or workload identity."),
    Variable("AWS_SECRET_ACCESS_KEY", SECRET, "secretKey", False, "Secret access key."),
    Variable("AWS_SESSION_TOKEN", SECRET, "sessionToken", False, "Session token for temporary credentials."),
    Variable("S3_PROFILE", SECRET, "profile", False, "Profile name in `credentials` or in the container's AWS files."),
    Variable("S3_CREDENTIALS", SECRET, "credentials", False, "Content of an AWS credentials file with the profile."),
    Variable("S3_CA_BUNDLE", SECRET, "caBundle", False, "CA certificates in PEM format. Default: public CAs."),
    Variable("S3_PATH_STYLE", CONFIG_MAP, "s3-path-style", False, "on, off, or auto (on if an endpoint is set)."),
    Variable("S3_SERVER_SIDE_ENCRYPTION", CONFIG_MAP, "s3-server-side-encryption", False, "none, AES256 or aws:kms."),
    Variable("S3_KMS_KEY_ID", CONFIG_MAP, "s3-kms-key-id", False, "KMS key for aws:kms. Default: the account's key."),
    Variable(
        "S3_STORAGE_CLASS",
        CONFIG_MAP,
        "s3-storage-class",
        False,
        "Storage class, such as STANDARD_IA. Default: the bucket's class.",
    ),
    Variable("S3_CHECKSUM", CONFIG_MAP, "s3-checksum", False, "crc32, or none to send Content-MD5 instead."),
    Variable("S3_TIMEOUT_SECONDS", CONFIG_MAP, "s3-timeout-seconds", False, "Inactivity timeout for each request."),
    Variable("S3_PREFIX", CONFIG_MAP, "s3-prefix", False, "Folder for all data in a shared bucket. Default: none."),
)
"""All settings, in the same order as in docs/settings.md."""

TIMEOUT_SECONDS = 45.0
ENCRYPTIONS = ("AES256", "aws:kms", "aws:kms:dsse")
_VARIABLES_BY_NAME = {variable.name: variable for variable in VARIABLES}
_CREATING = threading.Lock()
"""Lock that serializes client creation, so that concurrent threads do not each load the API models."""
_OTHER_NAMES = {
    **dict.fromkeys(("aws_access_key_id", "accesskey"), "accessKey"),
    **dict.fromkeys(("aws_secret_access_key", "secretkey"), "secretKey"),
    "aws_session_token": "sessionToken",
    "cloud": "credentials",
}
"""The names that the AWS command line, Rook and Velero use, in lowercase."""
_ARCHIVE_CLASSES = frozenset({"GLACIER", "DEEP_ARCHIVE"})


@dataclass(frozen=True)
class Settings:
    """Settings of the S3 client.

    Attributes:
        endpoint: Server URL, or None for AWS.
        region: Signing region, or None to let boto3 detect it.
        path_style: Whether the bucket name goes in the URL path. None means yes if an endpoint is set.
        access_key: Static access key ID, or None to use boto3's credential chain (web identity, container, instance).
        token: Session token for temporary credentials.
        profile: AWS profile to use if there is no static key.
        ca_bundle: CA certificates as PEM text, or the path of a file.
        write: Extra arguments for every write request (server-side encryption and storage class).
        checksum: Whether to send a CRC-32 checksum with every write.
        timeout: Seconds without a response before a request times out.
        prefix: Key prefix of all data, with a trailing slash, or an empty string.
    """

    bucket: str
    endpoint: str | None = None
    region: str | None = None
    path_style: bool | None = None
    access_key: str | None = None
    secret_key: str | None = field(default=None, repr=False)
    token: str | None = field(default=None, repr=False)
    profile: str | None = None
    ca_bundle: str | None = field(default=None, repr=False)
    write: Mapping[str, str] = field(default_factory=dict)
    checksum: bool = True
    timeout: float = TIMEOUT_SECONDS
    prefix: str = ""
    origins: Origins = _DEFAULT_ORIGINS

    @classmethod
    def read(cls, environment: Mapping[str, str], origins: Origins = _DEFAULT_ORIGINS) -> Settings:
        """Read the settings from environment variables. An empty variable counts as unset.

        Raises:
            BadParameters: A setting is invalid. The message names the setting and its source.
        """
        given = _Given(environment, origins)
        if "S3_BUCKET" not in given:
            raise BadParameters(
                f"S3_BUCKET is not set. Set `bucket` in the Secret {origins.secret}, from which the template reads it. "
                "See docs/s3.md."
            )
        if not re.fullmatch(r"[a-z0-9][a-z0-9._-]{1,61}[a-z0-9]", given["S3_BUCKET"], re.IGNORECASE):
            raise given.invalid("S3_BUCKET", "a bucket name of 3 to 63 letters, digits, dots and hyphens")
        key, secret, token = _credentials(given)
        return cls(
            bucket=given["S3_BUCKET"],
            endpoint=_endpoint(given),
            region=given.get("S3_REGION"),
            path_style=_choice("S3_PATH_STYLE", given, {"on": True, "off": False, "auto": None}),
            access_key=key,
            secret_key=secret,
            token=token,
            profile=None if key else given.get("S3_PROFILE"),
            ca_bundle=_ca_bundle(given),
            write=_write_arguments(given),
            checksum=bool(_choice("S3_CHECKSUM", given, {"crc32": True, "none": False}, default=True)),
            timeout=_timeout(given),
            prefix=_prefix(given),
            origins=origins,
        )

    def client(self, connections: int) -> Any:
        """Create a boto3 S3 client.

        boto3's own retries are disabled, because `steps.clients.s3.retry.with_retries` retries requests and logs each
        retry.

        Args:
            connections: Size of the connection pool.

        Raises:
            BadParameters: The profile does not exist, or boto3 cannot determine the region.
        """
        path_style = bool(self.endpoint) if self.path_style is None else self.path_style
        style = "path" if path_style else "auto" if self.path_style is None else "virtual"
        timeout = min(self.timeout, time_limits().response)
        config = Config(
            s3={"addressing_style": style},
            retries={"mode": "standard", "total_max_attempts": 1},
            # urllib3 also applies the connect timeout to sending each block of a request body.
            connect_timeout=min(timeout, 15.0),
            read_timeout=timeout,
            max_pool_connections=connections,
            # boto3 would use a proxy for loopback, and for the networks and wildcards in NO_PROXY.
            proxies={} if self.endpoint and bypasses_proxy(self.endpoint) else None,
            # Disable boto3's automatic checksums, whose encoding some S3 servers do not support.
            # `Bucket` computes a CRC-32 checksum itself and sends it in an ordinary HTTP header.
            request_checksum_calculation="when_required",
            response_checksum_validation="when_required",
            # Without a fixed value, botocore builds this header twice for every request.
            user_agent=f"Boto3/{boto3.__version__} Tiphys",
        )
        try:
            with _CREATING:
                core = botocore.session.get_session()
                core.register_component("data_loader", _model_loader())
                core.get_component("response_parser_factory").set_parser_defaults(timestamp_parser=_parse_timestamp)
                session = boto3.session.Session(
                    profile_name=self.profile, region_name=self.region, botocore_session=core
                )
                client = session.client(
                    "s3",
                    endpoint_url=self.endpoint,
                    aws_access_key_id=self.access_key,
                    aws_secret_access_key=self.secret_key,
                    aws_session_token=self.token,
                    verify=ca_bundle_path(self.ca_bundle) if self.ca_bundle else None,
                    config=config,
                )
        except ProfileNotFound as error:
            raise BadParameters(
                f"S3_PROFILE is {self.profile!r}, but the AWS files in this container do not define that profile "
                f"({error}). In the Secret {self.origins.secret}, set `credentials` to the content of a credentials "
                "file, or remove `profile`."
            ) from error
        except NoRegionError as error:
            raise BadParameters(
                f"No S3 region is configured. Set `region` in the Secret {self.origins.secret} (us-east-1 works for "
                "most servers other than AWS)."
            ) from error
        if self.origins != _DEFAULT_ORIGINS:
            self.origins.add_to_errors(client)
        fence_connections(client)
        check_listings(client)
        add_route_to_listings(client)
        client.meta.events.register("before-call.s3.PutObject", send_small_body_at_once)
        return client


def check_key_names(secret: str, values: Mapping[str, str]) -> None:
    """Raise BadParameters if a Secret has its keys under another tool's names. It would look like one without keys."""
    if values.get("accessKey") or values.get("credentials"):
        return
    wrong = [name for name in sorted(values) if name.lower() in _OTHER_NAMES and name != _OTHER_NAMES[name.lower()]]
    if wrong:
        renames = ", ".join(f"`{name}` to `{_OTHER_NAMES[name.lower()]}`" for name in wrong)
        raise BadParameters(f"The Secret {secret} has key names that Tiphys and Argo do not read. Rename {renames}.")


def _parse_timestamp(value: Any) -> Any:
    """Parse the times of listings and headers directly, because botocore's general parser is slow."""
    with suppress(ValueError):
        if str(value).endswith("Z"):
            return datetime.fromisoformat(value)
        if str(value).endswith(" GMT"):
            return parsedate_to_datetime(value)
    return parse_timestamp(value)


@cache
def _model_loader() -> Any:
    """Return a shared botocore loader, because loading the API models is most of the cost of creating a client."""
    return create_loader(os.environ.get("AWS_DATA_PATH"))


class _Given(dict[str, str]):
    """The variables that are set."""

    def __init__(self, environment: Mapping[str, str], origins: Origins) -> None:
        super().__init__({name: text for name in _VARIABLES_BY_NAME if (text := environment.get(name, "").strip())})
        self.origins = origins

    def source(self, name: str) -> str:
        variable = _VARIABLES_BY_NAME[name]
        origin = self.origins.secret if variable.origin == SECRET else self.origins.options
        return f"{origin}, key {variable.key}"

    def invalid(self, name: str, expected: str) -> BadParameters:
        # Mask credentials that were put in a URL by mistake.
        value = re.sub(r"//.*@", "//***@", self[name])
        return BadParameters(f"{name} is {value!r:.80} ({self.source(name)}); expected {expected}. See docs/s3.md.")


def _choice(name: str, given: _Given, choices: Mapping[str, bool | None], default: Any = None) -> bool | None:
    if name not in given:
        return bool(default) if default is not None else None
    if given[name].lower() not in choices:
        raise given.invalid(name, " or ".join(choices))
    return choices[given[name].lower()]


def _endpoint(given: _Given) -> str | None:
    if "S3_ENDPOINT" not in given:
        return None
    try:
        url = urlsplit(given["S3_ENDPOINT"])
        valid = url.scheme in ("http", "https") and url.hostname and url.port != 0
        valid = valid and "@" not in url.netloc and not url.query and url.path in ("", "/")
    except ValueError:
        valid = False
    if not valid:
        raise given.invalid("S3_ENDPOINT", "a URL such as https://s3.example.com:9000, without the bucket")
    return given["S3_ENDPOINT"].rstrip("/")


def _credentials(given: _Given) -> tuple[str | None, str | None, str | None]:
    """Return the access key ID, secret key and session token, from their variables or from a credentials file."""
    key, secret = given.get("AWS_ACCESS_KEY_ID"), given.get("AWS_SECRET_ACCESS_KEY")
    if bool(key) != bool(secret):
        present, absent = ("accessKey", "secretKey") if key else ("secretKey", "accessKey")
        raise BadParameters(
            f"The Secret {given.origins.secret} has `{present}` but no `{absent}`. Set both, or remove both to use a "
            "profile or a workload identity. See docs/s3.md."
        )
    if key:
        if "S3_PROFILE" in given or "S3_CREDENTIALS" in given:
            raise BadParameters(
                f"The Secret {given.origins.secret} has `accessKey` as well as `profile` or `credentials`. Keep one "
                "authentication method and remove the other."
            )
        return key, secret, given.get("AWS_SESSION_TOKEN")
    if "S3_CREDENTIALS" not in given:
        return None, None, None
    profile = given.get("S3_PROFILE", "default")
    parser = configparser.ConfigParser(interpolation=None)
    try:
        parser.read_string(given["S3_CREDENTIALS"])
    except configparser.Error as error:
        # Omit the parser's message, because it quotes the invalid line, which may contain the secret key.
        raise BadParameters(
            f"S3_CREDENTIALS ({given.source('S3_CREDENTIALS')}) is not a valid AWS credentials file "
            f"({type(error).__name__}); expected a [profile] header and lines such as aws_access_key_id = ..."
        ) from None
    if not parser.has_section(profile):
        raise BadParameters(
            f"`credentials` in the Secret {given.origins.secret} has no profile {profile!r}. Set `profile` to one of "
            f"the available profiles: {', '.join(parser.sections()) or 'none'}."
        )
    values = parser[profile]
    if not values.get("aws_access_key_id") or not values.get("aws_secret_access_key"):
        raise BadParameters(
            f"Profile {profile!r} in `credentials` of the Secret {given.origins.secret} needs aws_access_key_id and "
            f"aws_secret_access_key, but has {', '.join(values) or 'no keys'}."
        )
    return values["aws_access_key_id"], values["aws_secret_access_key"], values.get("aws_session_token")


def _write_arguments(given: _Given) -> dict[str, str]:
    write: dict[str, str] = {}
    kind = given.get("S3_SERVER_SIDE_ENCRYPTION", "none")
    if kind != "none":
        if kind not in ENCRYPTIONS:
            raise given.invalid("S3_SERVER_SIDE_ENCRYPTION", f"none, {', '.join(ENCRYPTIONS)}")
        write["ServerSideEncryption"] = kind
    if key := given.get("S3_KMS_KEY_ID"):
        if not kind.startswith("aws:kms"):
            raise BadParameters(
                f"s3-kms-key-id is set in {given.origins.options}, but s3-server-side-encryption is {kind!r}. Set "
                "s3-server-side-encryption to aws:kms, or remove s3-kms-key-id."
            )
        write["SSEKMSKeyId"] = key
    if storage := given.get("S3_STORAGE_CLASS"):
        if storage in _ARCHIVE_CLASSES or not re.fullmatch(r"[A-Z0-9_]+", storage):
            raise given.invalid(
                "S3_STORAGE_CLASS", "a storage class with immediate access, such as STANDARD_IA or GLACIER_IR"
            )
        write["StorageClass"] = storage
    return write


def _timeout(given: _Given) -> float:
    try:
        seconds = float(given.get("S3_TIMEOUT_SECONDS", TIMEOUT_SECONDS))
    except ValueError:
        seconds = 0.0
    if not 0.1 <= seconds <= 900:
        raise given.invalid("S3_TIMEOUT_SECONDS", "seconds between 0.1 and 900")
    return seconds


def _prefix(given: _Given) -> str:
    try:
        return parse_prefix(given.get("S3_PREFIX", ""))
    except ValueError as error:
        raise given.invalid("S3_PREFIX", str(error)) from error


def _ca_bundle(given: _Given) -> str | None:
    text = given.get("S3_CA_BUNDLE")
    if text and "-----BEGIN CERTIFICATE-----" not in text and not Path(text).is_file():
        raise given.invalid("S3_CA_BUNDLE", "PEM text with BEGIN CERTIFICATE, or the path of a file")
    return text


def ca_bundle_path(bundle: str) -> str:
    """Return the path of a file with the CA certificates. The file is read again for each new connection."""
    if "-----BEGIN" not in bundle:
        return bundle
    handle, path = tempfile.mkstemp(prefix="s3-ca-", suffix=".pem")
    with os.fdopen(handle, "w") as file:
        file.write(bundle + "\n")
    atexit.register(Path(path).unlink, missing_ok=True)
    return path
