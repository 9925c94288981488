"""Tests that doctor names the cure for a bucket, a Secret or a cluster that differs from the usual one."""

import shlex
import subprocess
from contextlib import closing

import pytest

from steps.clients.kube import installation
from steps.clients.s3.settings import Settings
from steps.core.errors import StepError
from tests.help.local.apiserver import object_of
from tests.help.programs.needed_programs import require
from tests.help.s3.faults import bucket_of
from tests.help.s3.servers import s3_service
from tests.help.tiphys.local_install import kube as kube  # Imported as a pytest fixture.
from tests.help.tiphys.local_install import settings as settings  # Imported as a pytest fixture.
from tiphys.doctor import check_cluster, check_s3
from tiphys.doctor.check_bucket import exercise

pytestmark = pytest.mark.variation


@pytest.mark.parametrize(
    "name, wrong, cure",
    [
        ("b2-locked", {"S3_CHECKSUM": "crc32"}, "set s3-checksum to none"),
        ("minio", {"S3_STORAGE_CLASS": "STANDARD_IA"}, "remove s3-storage-class"),
        ("minio", {"S3_SERVER_SIDE_ENCRYPTION": "aws:kms", "S3_KMS_KEY_ID": "a"}, "remove s3-server-side-encryption"),
    ],
)
def test_rejected_write_names_the_setting_that_cures_it(tmp_path, name, wrong, cure):
    with s3_service(name, tmp_path) as service, closing(bucket_of(right := service.new_bucket())) as bucket:
        [finding] = exercise(Settings.read(right | wrong))
        assert finding.level == "error" and cure in finding.fix[0] and not bucket.keys("")
        assert [each.level for each in exercise(Settings.read(right))] == ["ok"]


def test_bucket_that_forbids_overwriting_is_explained(tmp_path):
    with s3_service("gcs-retention", tmp_path) as service, closing(bucket_of(given := service.new_bucket())) as bucket:
        with pytest.raises(StepError, match="retention policy"):
            bucket.put_new("backups/a", b"")
        overwriting, leftovers = exercise(Settings.read(given))
    assert "retention policy" in overwriting.text and "runs/.doctor-" in leftovers.fix[0]


def test_without_keys_the_requests_are_said_to_be_untested():
    [finding] = exercise(Settings("bucket", "http://127.0.0.1:1"))
    assert "were not tested" in finding.text


@pytest.mark.parametrize(
    "keys, text",
    [
        ({"AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "hidden"}, "`AWS_ACCESS_KEY_ID` to `accessKey`"),
        ({"AccessKey": "a", "SecretKey": "hidden"}, "`SecretKey` to `secretKey`"),
        ({"accessKey": "a", "secretKey": "hidden\n"}, "around secretKey"),
    ],
)
def test_secret_that_argo_cannot_use_is_an_error(kube, request, monkeypatch, keys, text):
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    secret = object_of("Secret", "tiphys-s3", stringData={"bucket": "bucket", "endpoint": "http://127.0.0.1:1", **keys})
    kube.create_object(secret)
    request.addfinalizer(lambda: kube.delete_object(secret))
    finding = check_s3.check(kube, None)
    assert finding.level == "error" and text in finding.text and "hidden" not in finding.text


def test_printed_command_keeps_the_id_after_a_certificate_is_renewed(kube, tmp_path, monkeypatch):
    bundle = "-----BEGIN CERTIFICATE-----\nsigner\n-----BEGIN CERTIFICATE-----\ningress\n"
    kube.create_object(object_of("ConfigMap", "kube-root-ca.crt", data={"ca.crt": bundle}))
    kube.create_object(object_of("ConfigMap", "tiphys-settings", data={"drills": "on"}))
    [finding] = check_cluster.installation_id(kube)
    subprocess.run([require("kubectl"), *shlex.split(finding.fix[1])[1:]], check=True)
    assert not list(check_cluster.installation_id(kube))

    monkeypatch.delenv("KUBECONFIG")
    monkeypatch.setattr(installation, "POD_CERTIFICATE", tmp_path / "ca.crt")
    installation.POD_CERTIFICATE.write_text(bundle)
    before = installation.installation_id()
    installation.POD_CERTIFICATE.write_text(bundle.replace("ingress", "renewed"))
    monkeypatch.setenv(installation.VARIABLE, kube.config_map("tiphys-settings")["installation-id"])
    assert installation.installation_id() == before
    monkeypatch.setenv(installation.VARIABLE, "east")
    with pytest.raises(StepError, match="installation-id"):
        installation.installation_id()
