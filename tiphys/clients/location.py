"""Opens the backups that `--from-bucket` and `--from-namespace` select, from the user's machine."""

from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import replace

from steps.backups.mirror.location import Location, missing_secret
from steps.clients.kube.errors import NotFound
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.other_buckets import open_other, settings_in
from tiphys.clients import s3
from tiphys.clients.user import UserClient, safe
from tiphys.errors import ToolError


def location_of(api: UserClient, from_bucket: str | None, from_namespace: str | None) -> Location:
    secret = from_bucket and safe(from_bucket, "Secret")
    return Location(api.namespace, secret, from_namespace and safe(from_namespace, "namespace"))


@contextmanager
def open_location(api: UserClient, location: Location, endpoint: str | None = None) -> Iterator[Bucket]:
    if not (secret := location.from_bucket):
        with s3.bucket_of(api, endpoint) as own:
            yield location.within(own)
        return
    try:
        settings = settings_in(secret, {**api.secret(secret), **({"endpoint": endpoint} if endpoint else {})})
        other = open_other(replace(settings, timeout=min(settings.timeout, s3.TIMEOUT_SECONDS)))
    except NotFound as error:
        raise ToolError(str(missing_secret(api.namespace, secret))) from error
    with closing(other), s3.open_bucket(settings, other.client) as bucket:
        yield bucket
