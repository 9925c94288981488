"""Classifies S3 errors, retries after temporary errors and adds troubleshooting hints to permanent errors."""

import random
import re
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext
from http import HTTPStatus
from typing import Any, NamedTuple

lazy from botocore import exceptions as boto

from steps.clients.s3.time_limits import limit_attempt, time_limits
from steps.core.activity import working
from steps.core.errors import StepError, Temporary
from steps.core.log import log

BACKOFF_SECONDS = (0.5, 1, 2, 4, 8, 16)
"""Delay before each retry. Up to 25% of random jitter is added, so that threads do not all retry at once."""

_RETRYABLE = frozenset(
    {
        *("SlowDown", "InternalError", "ServiceUnavailable", "RequestTimeout"),
        *("Throttling", "ThrottlingException", "TooManyRequests", "RequestLimitExceeded", "OperationAborted"),
        # Two writes to the same key conflicted, and AWS asks for a retry.
        "ConditionalRequestConflict",
        # The request body was corrupted or truncated in transit.
        *("BadDigest", "IncompleteBody", "XAmzContentSHA256Mismatch", "XAmzContentChecksumMismatch"),
    }
)
_RETRYABLE_STATUS = frozenset({408, 425, 429, 500, 502, 503, 504, 509})
_OVER_QUOTA = ("XMinioAdminBucketQuotaExceeded", "QuotaExceeded")
"""The codes of MinIO (status 400) and Ceph (status 403). A server whose disk is full answers with status 507."""
_DENIED = ("AccessDenied", "403")
_REJECTED_KEY = (
    *_DENIED,
    *("InvalidAccessKeyId", "SignatureDoesNotMatch", "ExpiredToken", "InvalidToken"),
    "XAdminUserNotFound",  # versitygw with a single account, as on a backup volume.
)
_ROLE_HINT = "If no access key is set, check the role of the pod's ServiceAccount."
_PERMISSIONS_HINT = (
    "Grant the access key the bucket permissions listed in docs/s3.md (list, read, write, delete). Some servers also "
    "give this answer if `accessKey` or `secretKey` in the Secret {secret} is wrong."
)
_READ_HINT = (
    "Check the keys in the Secret {secret}. They need s3:ListBucket and s3:GetObject, and kms:Decrypt if the objects "
    "are encrypted with KMS. See docs/disaster-recovery.md."
)
_TRUST_HINT = "Add this pod's ServiceAccount to the trust policy of its IAM role. See docs/platforms.md."
_CHECKSUM_HINT = "Set `s3-checksum` to none in the {options_kind} {options}, to send Content-MD5 instead of CRC-32."
_HINTS = {
    "NoSuchBucket": "Create the bucket, or correct `bucket` in the Secret {secret}.",
    "InvalidBucketName": "Set `bucket` in the Secret {secret} to a valid bucket name.",
    "InvalidAccessKeyId": f"Check `accessKey` in the Secret {{secret}}. {_ROLE_HINT}",
    "SignatureDoesNotMatch": "Check `secretKey` and `region` in the Secret {secret}.",
    "AuthorizationHeaderMalformed": "Check that `region` in the Secret {secret} is the bucket's region.",
    "PermanentRedirect": "The bucket is in another region. Correct `region` and `endpoint` in the Secret {secret}.",
    "RequestTimeTooSkewed": (
        "The clocks of this node and the S3 server differ by 15 minutes or more. Synchronize them with NTP, "
        "then run this again."
    ),
    "ExpiredToken": (
        "The temporary credentials have expired. Renew them in the Secret {secret}, or use a workload identity."
    ),
    "InvalidToken": "Renew or remove `sessionToken` in the Secret {secret}.",
    "InvalidIdentityToken": "Check that the role's trust policy matches the cluster's issuer and the ServiceAccount.",
    "AccessDenied": _PERMISSIONS_HINT,
    "AllAccessDisabled": _PERMISSIONS_HINT,
    "403": _PERMISSIONS_HINT,
    "InvalidObjectState": (
        "The object is archived. Restore it to a storage class with immediate access, then try again."
    ),
    "InvalidStorageClass": "Correct or remove `s3-storage-class` in the {options_kind} {options}.",
    "NotImplemented": "The server does not support this request. See docs/s3.md for settings that avoid it.",
    "PreconditionFailed": (
        "The object was replaced during the operation. Stop other writers to this location, then run this again."
    ),
}
"""The hint for each error code. Its placeholders are the fields of `Origins`."""
READ_ONLY_FIELD = "TiphysReadOnly"
"""The field of a response that says whether the client only reads."""
ORIGINS_FIELD = "TiphysOrigins"


class Origins(NamedTuple):
    """The Secret with a client's bucket and keys, and the object with its other options. Errors name them."""

    secret: str = "tiphys-s3"
    options: str = "tiphys-settings"
    options_kind: str = "ConfigMap"

    def add_to_errors(self, client: Any) -> None:
        """Attach the origins to each response and exception of a boto3 client, for `translate_errors`."""
        client.meta.events.register("after-call.s3", lambda parsed, **_: parsed.update({ORIGINS_FIELD: self}))
        client.meta.events.register("after-call-error.s3", lambda exception, **_: setattr(exception, "origins", self))

    @classmethod
    def of(cls, error: Exception) -> Origins:
        response = getattr(error, "response", None) or {}
        return response.get(ORIGINS_FIELD) or getattr(error, "origins", cls())


class InvalidRange(StepError):
    """The requested bytes are beyond the end of the object."""


class ObjectNotFound(StepError):
    """The requested key does not exist."""


class ObjectUnreadable(StepError):
    """S3 refused a request because of an object's permissions, KMS key or storage class. Other objects may work."""


class ObjectArchived(ObjectUnreadable):
    """The object is in a storage class such as Glacier, from which it must be restored before it can be read."""


class StorageFull(Temporary):
    """The S3 server has no room for the object. That lasts until someone prunes or adds space."""


def is_denied(error: StepError) -> bool:
    """Return whether S3 refused a request for lack of permission, and not because of a KMS key or storage class."""
    return error_code(error) in _DENIED


def is_key_rejected(error: StepError) -> bool:
    """Return whether S3 has answered as it does to an access key that is revoked, or not valid yet."""
    return error_code(error) in _REJECTED_KEY


def is_unsupported(error: StepError) -> bool:
    """Return whether the server lacks a request."""
    is_rejected = http_status(error) in (HTTPStatus.NOT_IMPLEMENTED, HTTPStatus.METHOD_NOT_ALLOWED)
    return is_rejected or error_code(error) == "NotImplemented"


def is_of_read(error: StepError) -> bool:
    """Return whether the failed request was the download of an object."""
    return getattr(error.__cause__, "operation_name", "") == "GetObject"


def error_code(error: StepError) -> str:
    """Return the code of the S3 response that caused an error, or an empty string if there was no response."""
    code, _ = _code_and_status(error.__cause__)
    return code


@contextmanager
def translate_errors(action: str, bucket: str) -> Iterator[None]:
    """Convert boto3 exceptions to step errors.

    Args:
        action: Description of the request for error messages, such as "read KEY".

    Raises:
        ObjectNotFound: The key does not exist.
        Temporary: The server is unreachable, slow or failing, or the request was corrupted in transit.
        ObjectUnreadable: Access is denied, or the object is archived.
        StepError: Any other error, such as a missing bucket or an invalid access key.
    """
    prefix = f"S3 bucket {bucket}: cannot {action}: "
    try:
        yield
    except boto.ClientError as error:
        raise error_type(error)(prefix + _describe(error)) from error
    except (boto.NoCredentialsError, boto.PartialCredentialsError) as error:
        raise StepError(
            f"{prefix}no credentials were found. Set `accessKey` and `secretKey` in the Secret "
            f"{Origins.of(error).secret}, or give the pod a workload identity (see docs/s3.md)."
        ) from error
    except boto.SSLError as error:
        if "CERTIFICATE_VERIFY_FAILED" in str(error):
            raise StepError(
                f"{prefix}{error}. The server's certificate is not signed by a trusted CA. Add the CA certificate to "
                f"`caBundle` in the Secret {Origins.of(error).secret}."
            ) from error
        raise Temporary(f"{prefix}{error}") from error
    except (boto.ParamValidationError, boto.UnauthorizedSSOTokenError) as error:
        raise StepError(f"{prefix}{error}. See docs/s3.md for the settings.") from error
    except (boto.BotoCoreError, OSError) as error:
        raise Temporary(f"{prefix}{error}") from error


def error_type(error: Any) -> type[StepError]:
    """Return the type of step error for a response that boto3 has raised."""
    code, status = _code_and_status(error)
    if code in ("NoSuchKey", "404"):
        return ObjectNotFound
    if status == HTTPStatus.INSUFFICIENT_STORAGE or code in _OVER_QUOTA:
        return StorageFull
    if code in _RETRYABLE or status in _RETRYABLE_STATUS or (code.isdigit() and int(code) in _RETRYABLE_STATUS):
        return Temporary
    if code == "InvalidRange":
        return InvalidRange
    if code == "InvalidObjectState":
        return ObjectArchived
    is_unreadable = code in _DENIED or code.startswith("KMS.")
    return ObjectUnreadable if is_unreadable and not _is_role_denied(error) else StepError


def _code_and_status(error: BaseException | None) -> tuple[str, int]:
    response = getattr(error, "response", None) or {}
    status = response.get("ResponseMetadata", {}).get("HTTPStatusCode") or 0
    return str(response.get("Error", {}).get("Code", "")), int(status)


def _is_role_denied(error: Any) -> bool:
    code, _ = _code_and_status(error)
    return code in _DENIED and error.operation_name.startswith("AssumeRole")


def _describe(error: Any) -> str:
    message = str(error).removesuffix(": None")  # Ceph sends empty messages.
    if issubclass(error_type(error), ObjectNotFound | Temporary):
        return message
    hint = _hint(error).format_map(Origins.of(error)._asdict())
    return f"{message.rstrip('.')}. {hint}"


def _hint(error: Any) -> str:
    code, status = _code_and_status(error)
    if _is_role_denied(error):
        return _TRUST_HINT
    if code in _DENIED and error.response.get(READ_ONLY_FIELD):
        return _READ_HINT
    # Servers use general codes for a header that they reject or demand, and name it only in the message.
    if status in (400, 501) and re.search(r"x-amz-(sdk-)?checksum-|content-md5", str(error), re.IGNORECASE):
        return _CHECKSUM_HINT
    return _HINTS.get(code, "Check the S3 server for the cause.")


def with_retries[T](action: str, bucket: str, act: Callable[[], T], *, may_be_slow: bool = False) -> T:
    """Call `act`, retrying with backoff after temporary errors. Each retry is logged.

    Args:
        action: Description of the request for logs and error messages.
        act: Function that sends the request. It must be safe to repeat.
        may_be_slow: Whether the request is exempt from `TimeLimits.first_attempt`.

    Raises:
        StorageFull: The bucket has no room. The request is not retried.
        Temporary: The last attempt also failed with a temporary error.
        StepError: A permanent error occurred (see `translate_errors`).
    """
    deadline = time.monotonic() + time_limits().retries
    for attempt, wait in enumerate((*BACKOFF_SECONDS, None), 1):
        try:
            with translate_errors(action, bucket), working(), nullcontext() if may_be_slow else limit_attempt(attempt):
                return act()
        except StorageFull:
            raise
        except Temporary as error:
            if wait is None or time.monotonic() + wait > deadline:
                raise Temporary(f"{error} (tried {attempt} times)") from error
            backoff(action, wait, attempt, error)
    raise AssertionError("the last attempt raises")


def backoff(action: str, seconds: float, attempt: int, error: Exception) -> None:
    """Log a retry, then sleep for `seconds` plus jitter."""
    wait = seconds * random.uniform(1, 1.25)
    log("s3-request-retried", action=action, in_seconds=round(wait, 2), failed_attempts=attempt, reason=str(error))
    time.sleep(wait)


def http_status(error: StepError) -> int:
    """Return the HTTP status of the S3 response that caused an error, or 0 if there was no response."""
    _, status = _code_and_status(error.__cause__)
    return status
