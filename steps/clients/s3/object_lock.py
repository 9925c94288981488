"""Reads a bucket's Object Lock configuration."""

from http import HTTPStatus

from steps.clients.s3.bucket import Bucket
from steps.clients.s3.retry import http_status, is_unsupported, translate_errors
from steps.core.errors import StepError


def default_retention(bucket: Bucket) -> str:
    """Describe the lock that each new object gets, or return an empty string if it gets none."""
    try:
        with translate_errors("read the Object Lock configuration", bucket.name):
            response = bucket.client.get_object_lock_configuration(Bucket=bucket.name)
    except StepError as error:
        if http_status(error) == HTTPStatus.NOT_FOUND or is_unsupported(error):
            return ""
        raise
    rule = response.get("ObjectLockConfiguration", {}).get("Rule", {}).get("DefaultRetention")
    if not rule:
        return ""
    period = f"{rule['Days']} d" if rule.get("Days") else f"{rule['Years']} y"
    return f"{rule['Mode'].lower()} mode, {period}"
