"""Tests of the check that the operator's uploads are encrypted as the S3 settings ask. versitygw has no encryption."""

import pytest

from steps.clients.s3.bucket import Bucket
from steps.clients.s3.default_encryption import require_default_encryption
from steps.core.errors import BadParameters
from steps.runbooks.backup.operator.backup import back_up_by_operator
from tests.help.s3.faults import Fault, bucket_of

KMS = {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": "ours"}
AES = {"ServerSideEncryption": "AES256"}


def configured(bucket, write, default):
    if default:
        rule = {"SSEAlgorithm": default["ServerSideEncryption"]}
        rule |= {"KMSMasterKeyID": default["SSEKMSKeyId"]} if "SSEKMSKeyId" in default else {}
        rules = {"Rules": [{"ApplyServerSideEncryptionByDefault": rule}]}
        bucket.client.put_bucket_encryption(Bucket=bucket.name, ServerSideEncryptionConfiguration=rules)
    return Bucket(bucket.client, bucket.name, write=write)


@pytest.mark.parametrize(("write", "default"), [({}, None), (KMS, KMS), (AES, AES), (AES, KMS)])
def test_matching_default_is_accepted(own_moto_bucket, write, default):
    require_default_encryption(configured(own_moto_bucket, write, default))
    assert own_moto_bucket.keys("") == {}


@pytest.mark.parametrize(
    ("write", "default", "found"),
    [
        (KMS, None, "does not encrypt"),
        (AES, None, "does not encrypt"),
        (KMS, AES, "with AES256"),
        (KMS, {**KMS, "SSEKMSKeyId": "theirs"}, "requires aws:kms ours.* with aws:kms theirs"),
    ],
)
def test_other_default_is_refused(own_moto_bucket, write, default, found):
    with pytest.raises(BadParameters, match=f"{found}.*Use method=tiphys"):
        require_default_encryption(configured(own_moto_bucket, write, default))
    assert own_moto_bucket.keys("") == {}


def test_policy_that_requires_the_headers_is_refused(faulty):
    server, proxy = faulty
    proxy.meet(Fault("PUT", answer=(200, "")), Fault("PUT", answer=(403, "AccessDenied")))
    bucket = bucket_of(server.environment(S3_ENDPOINT=proxy.url, S3_SERVER_SIDE_ENCRYPTION="aws:kms"))
    with pytest.raises(BadParameters, match="denies such uploads"):
        require_default_encryption(bucket)
    bucket.close()


def test_operator_backup_is_refused_before_it_contacts_the_cluster(own_moto_bucket):
    environment = {"S3_BUCKET": own_moto_bucket.name, "AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret"}
    bucket = configured(own_moto_bucket, KMS, AES)
    with pytest.raises(BadParameters, match="requires aws:kms ours"):
        back_up_by_operator(None, None, None, bucket, environment, include=(), exclude=(), parallel=1)
