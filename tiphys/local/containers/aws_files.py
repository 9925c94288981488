"""Access an S3 bucket using ``~/.aws`` files stored in a Secret, as Oracle's operator does."""

import configparser
from collections.abc import Mapping

from steps.clients.s3.bucket import Bucket
from steps.clients.s3.settings import Settings
from tiphys.local.innodbcluster.backup_spec import S3Location


class InvalidAwsFiles(Exception):
    """The AWS files are malformed or incomplete. The message never includes their contents."""


def bucket(location: S3Location, files: Mapping[str, str], *, connections: int) -> Bucket:
    """Return a client for the bucket at `location`.

    Args:
        files: The Secret's contents, by file name.

    Raises:
        InvalidAwsFiles: A file is malformed, or the profile is missing or has no access key.
    """
    settings: dict[str, str] = {}
    # In ~/.aws/config, section names other than the default one have the prefix "profile".
    for name, sections in (
        ("config", (location.profile, f"profile {location.profile}")),
        ("credentials", (location.profile,)),
    ):
        parser = configparser.RawConfigParser(default_section="no section is default")
        try:
            parser.read_string(files.get(name, ""))
        except configparser.Error as error:
            raise InvalidAwsFiles(
                f"Secret {location.secret}: {name} is not a valid AWS configuration file ({type(error).__name__})"
            ) from None
        for section in sections:
            if parser.has_section(section):
                settings |= dict(parser.items(section))
    if not settings.get("aws_access_key_id") or not settings.get("aws_secret_access_key"):
        raise InvalidAwsFiles(
            f"Secret {location.secret} must define aws_access_key_id and aws_secret_access_key for profile "
            f"{location.profile!r}; keys in the Secret: {sorted(files) or 'none'}"
        )
    client = Settings(
        bucket=location.bucket,
        endpoint=location.endpoint or None,
        region=settings.get("region") or "us-east-1",
        access_key=settings["aws_access_key_id"],
        secret_key=settings["aws_secret_access_key"],
        token=settings.get("aws_session_token"),
    ).client(connections)
    return Bucket(client, location.bucket)
