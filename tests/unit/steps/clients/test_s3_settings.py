"""Tests of parsing and validating the S3 settings."""

from pathlib import Path

import pytest

from steps.clients.s3.settings import VARIABLES, Settings
from steps.core.errors import BadParameters
from tests.help import PROJECT

PLAIN = {"S3_BUCKET": "tiphys", "AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "hidden-secret"}
FILE = "".join(f"[{p}]\naws_access_key_id = {p}-key\naws_secret_access_key = {p}-secret\n" for p in ("default", "prod"))


@pytest.mark.parametrize(
    ("environment", "message"),
    [
        ({}, "S3_BUCKET is not set.*`bucket` in the Secret tiphys-s3"),
        ({**PLAIN, "S3_BUCKET": "s3://tiphys"}, "S3_BUCKET is 's3://tiphys'.*expected a bucket name"),
        ({**PLAIN, "S3_ENDPOINT": "s3.example.com"}, "S3_ENDPOINT is 's3.example.com'.*https://s3.example.com:9000"),
        ({**PLAIN, "S3_ENDPOINT": "https://s3.example.com/tiphys"}, "without the bucket"),
        ({**PLAIN, "S3_ENDPOINT": "http://h:port"}, "S3_ENDPOINT"),
        ({**PLAIN, "S3_PATH_STYLE": "yes"}, "S3_PATH_STYLE is 'yes' .ConfigMap|S3_PATH_STYLE.*on or off or auto"),
        ({**PLAIN, "S3_SERVER_SIDE_ENCRYPTION": "AES"}, "expected none, AES256, aws:kms"),
        ({**PLAIN, "S3_KMS_KEY_ID": "k"}, "s3-kms-key-id is set.*is 'none'. Set .* to aws:kms"),
        ({**PLAIN, "S3_STORAGE_CLASS": "GLACIER"}, "immediate access"),
        ({**PLAIN, "S3_CHECKSUM": "md5"}, "S3_CHECKSUM is 'md5'.*crc32 or none"),
        ({**PLAIN, "S3_TIMEOUT_SECONDS": "never"}, "S3_TIMEOUT_SECONDS is 'never'.*between 0.1 and 900"),
        ({**PLAIN, "S3_CA_BUNDLE": "/no/such/file"}, "S3_CA_BUNDLE.*PEM"),
        ({"S3_BUCKET": "tiphys", "AWS_ACCESS_KEY_ID": "key"}, "has `accessKey` but no `secretKey`"),
        ({**PLAIN, "S3_PROFILE": "prod"}, "`accessKey` as well as `profile`"),
        (
            {"S3_BUCKET": "tiphys", "S3_CREDENTIALS": FILE, "S3_PROFILE": "test"},
            "no profile 'test'.*available profiles: default, prod",
        ),
        (
            {"S3_BUCKET": "tiphys", "S3_CREDENTIALS": "aws_secret_access_key = hidden-secret"},
            "not a valid AWS credentials file",
        ),
        (
            {"S3_BUCKET": "tiphys", "S3_CREDENTIALS": "[default]\nregion = x"},
            "'default'.* needs aws_access_key_id.* but has region",
        ),
    ],
)
def test_invalid_setting_is_reported_with_its_origin_and_no_secret(environment: dict[str, str], message: str) -> None:
    with pytest.raises(BadParameters, match=message) as caught:
        Settings.read(environment)
    assert "hidden-secret" not in str(caught.value)


def test_undefined_profile_is_reported(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("AWS_CONFIG_FILE", str(tmp_path / "none"))
    monkeypatch.setenv("AWS_SHARED_CREDENTIALS_FILE", str(tmp_path / "none"))
    with pytest.raises(BadParameters, match="S3_PROFILE is 'prod'.*set `credentials`"):
        Settings.read({"S3_BUCKET": "tiphys", "S3_PROFILE": "prod"}).client(1)


def test_settings_are_read() -> None:
    read = Settings.read(
        {
            **PLAIN,
            "S3_ENDPOINT": "https://s3.example.com:9000/",
            "S3_REGION": "eu-central-1",
            "S3_SERVER_SIDE_ENCRYPTION": "aws:kms",
            "S3_KMS_KEY_ID": "arn:aws:kms:eu-central-1:1:key/2",
            "S3_STORAGE_CLASS": "STANDARD_IA",
            "S3_CHECKSUM": "none",
            "S3_PROFILE": "",
        }
    )
    assert (read.endpoint, read.region) == ("https://s3.example.com:9000", "eu-central-1")
    assert read.write == {
        "ServerSideEncryption": "aws:kms",
        "SSEKMSKeyId": "arn:aws:kms:eu-central-1:1:key/2",
        "StorageClass": "STANDARD_IA",
    }
    assert not read.checksum and "hidden-secret" not in repr(read)
    from_profile = Settings.read({"S3_BUCKET": "tiphys", "S3_CREDENTIALS": FILE, "S3_PROFILE": "prod"})
    assert (from_profile.access_key, from_profile.secret_key) == ("prod-key", "prod-secret")


@pytest.mark.parametrize(
    ("environment", "url"),
    [
        ({"S3_ENDPOINT": "https://s3.example.com"}, "https://s3.example.com/tiphys"),
        ({"S3_ENDPOINT": "https://s3.example.com", "S3_PATH_STYLE": "off"}, "https://tiphys.s3.example.com/"),
        ({"S3_REGION": "eu-central-1"}, "https://tiphys.s3"),
        ({"S3_REGION": "eu-central-1", "S3_PATH_STYLE": "on"}, "https://s3.eu-central-1.amazonaws.com/tiphys"),
    ],
)
def test_path_style_setting_determines_the_url(environment: dict[str, str], url: str) -> None:
    client = Settings.read({"S3_REGION": "us-east-1", **PLAIN, **environment}).client(1)
    signed = client.generate_presigned_url("get_object", Params={"Bucket": "tiphys", "Key": "x"})
    assert signed.startswith(url)
    client.close()


@pytest.mark.parametrize(
    ("endpoint", "shown"),
    [
        ("https://me:hunter2@s3.example.com", "'https://***@s3.example.com'"),
        ("https://hunter2@s3.example.com", "'https://***@s3.example.com'"),
        ("https://:hunter2@s3.example.com", "'https://***@s3.example.com'"),
        ("http://[::1", "'http://[::1'"),
    ],
)
def test_invalid_endpoint_is_reported_without_its_password(endpoint: str, shown: str) -> None:
    with pytest.raises(BadParameters, match="without the bucket") as caught:
        Settings.read({**PLAIN, "S3_ENDPOINT": endpoint})
    assert shown in str(caught.value) and "hunter2" not in str(caught.value)


def test_docs_list_every_setting() -> None:
    page = (PROJECT / "docs" / "settings.md").read_text()
    for variable in VARIABLES:
        assert f"| `{variable.key}` | {variable.help} |" in page, variable
