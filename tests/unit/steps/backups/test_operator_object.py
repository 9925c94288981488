"""Tests that Oracle's operator accepts the fields of the MySQLBackup and Secret that Tiphys creates."""

import base64
import os
from pathlib import Path
from typing import Any

import jsonschema
import pytest
import yaml

from steps.backups.catalog.foreign_dumps import BACKUP, is_foreign
from steps.backups.dump_format.layout import backup_prefix
from steps.cluster.operations import mysqlbackup
from steps.cluster.operations.mysqlbackup import MySQLBackupStatus, dump_options, new_mysqlbackup, new_s3_secret
from steps.core.errors import BadParameters
from steps.runbooks.backup.operator import backup as operator_backup
from tiphys.local.containers.aws_files import InvalidAwsFiles, bucket
from tiphys.local.containers.backup_run import ShellSelection
from tiphys.local.innodbcluster.backup_spec import output_name, parse_backup, parse_init
from tiphys.local.innodbcluster.spec import InvalidSpec

ENVIRONMENT = {
    "S3_BUCKET": "tiphys",
    "S3_ENDPOINT": "http://127.0.0.1:7070",
    "S3_REGION": "eu-north-1",
    "AWS_ACCESS_KEY_ID": "AKEY",
    "AWS_SECRET_ACCESS_KEY": "a/secret%key",
}
NAME = "demo-20261121-163000"


def strict(**properties: Any) -> dict[str, Any]:
    return {"type": "object", "properties": properties, "additionalProperties": False}


TEXT = {"type": "string"}
S3 = {**strict(bucketName=TEXT, config=TEXT, endpoint=TEXT, prefix=TEXT, profile=TEXT)}
STORAGE = strict(s3={**S3, "required": ["bucketName", "config"]})
# The operator reads `name` from an inline profile, although its schema does not declare that field.
PROFILE = {
    **strict(name=TEXT, dumpInstance=strict(dumpOptions={"type": "object"}, storage=STORAGE)),
    "required": ["name", "dumpInstance"],
}
MYSQL_BACKUP = strict(
    apiVersion={"const": "mysql.oracle.com/v2"},
    kind={"const": "MySQLBackup"},
    metadata={"type": "object"},
    spec={
        **strict(clusterName=TEXT, backupProfile=PROFILE, addTimestampToBackupDirectory={"type": "boolean"}),
        "required": ["clusterName"],
    },
)
"""The fields of Oracle's operator 9.1.0-2.2.2 that Tiphys uses."""


def new_object(workflow: str = "run-1", **environment: str) -> dict[str, Any]:
    settings = mysqlbackup.operator_s3_settings({**ENVIRONMENT, **environment})
    return new_mysqlbackup(NAME, "demo", settings, dump_options([], [], 4), workflow, "root")


def test_a_mysqlbackup_has_only_fields_that_the_operator_knows() -> None:
    jsonschema.validate(new_object(), MYSQL_BACKUP)
    jsonschema.validate(new_object(S3_ENDPOINT="", S3_REGION="", workflow=""), MYSQL_BACKUP)
    with pytest.raises(jsonschema.ValidationError):
        jsonschema.validate({**new_object(), "spec": {**new_object()["spec"], "clustername": "demo"}}, MYSQL_BACKUP)


@pytest.mark.skipif(
    "TIPHYS_MYSQL_CRDS" not in os.environ, reason="TIPHYS_MYSQL_CRDS is not set to a file with Oracle's CRDs"
)
def test_a_mysqlbackup_fits_oracles_own_schema() -> None:
    documents = yaml.safe_load_all(Path(os.environ["TIPHYS_MYSQL_CRDS"]).read_text())
    (crd,) = [each for each in documents if each and each["metadata"]["name"] == "mysqlbackups.mysql.oracle.com"]
    schema = crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]

    def closed(part: Any) -> Any:
        """Return a schema that rejects unknown fields, except where it explicitly preserves them."""
        if not isinstance(part, dict):
            return part
        inner = {
            key: {k: closed(v) for k, v in value.items()} if key == "properties" else closed(value)
            for key, value in part.items()
        }
        if "properties" in part and not part.get("x-kubernetes-preserve-unknown-fields"):
            inner["additionalProperties"] = False
        return inner

    spec = {**closed(schema["properties"]["spec"]), "additionalProperties": False}
    jsonschema.validate(new_object()["spec"], spec)
    profile = spec["properties"]["backupProfile"]["properties"]["dumpInstance"]["properties"]["storage"]
    assert set(new_object()["spec"]["backupProfile"]["dumpInstance"]["storage"]) <= set(profile["properties"])


def test_dump_is_written_to_the_backups_folder() -> None:
    obj = new_object()
    spec = parse_backup(obj, {"metadata": {"name": "demo"}, "spec": {}})
    assert spec.place.folder(output_name(obj)) == backup_prefix(NAME)
    assert obj["metadata"]["annotations"] == {mysqlbackup.WORKFLOW: "run-1"}
    stamped = {**obj, "spec": {}, "metadata": {"name": "x", "creationTimestamp": "2026-11-21T16:30:05Z"}}
    assert output_name(stamped) == "x-20261121-163005"


def test_secret_is_readable_by_the_job_and_owned_by_the_mysqlbackup() -> None:
    obj = {**new_object(), "metadata": {"name": NAME, "uid": "u-1"}}
    settings = mysqlbackup.operator_s3_settings({**ENVIRONMENT, "AWS_SESSION_TOKEN": "token"})
    key = new_s3_secret(obj, settings)
    assert key["metadata"]["ownerReferences"][0]["uid"] == "u-1"
    location = parse_backup(new_object(), {"metadata": {"name": "demo"}, "spec": {}}).place
    assert key["metadata"]["name"] == location.secret
    files = {name: base64.b64decode(value).decode() for name, value in key["data"].items()}
    job_bucket = bucket(location, files, connections=1)
    given = job_bucket.client._get_credentials()
    assert (given.access_key, given.secret_key, given.token) == ("AKEY", "a/secret%key", "token")
    assert (job_bucket.name, job_bucket.client.meta.region_name) == ("tiphys", "eu-north-1")
    assert job_bucket.client.meta.endpoint_url == ENVIRONMENT["S3_ENDPOINT"]
    job_bucket.close()
    assert "a/secret%key" not in f"{new_object()} {settings}"
    with pytest.raises(InvalidAwsFiles, match="must define aws_access_key_id") as error:
        bucket(location, {**files, "credentials": files["credentials"].replace("[default]", "[x]")}, connections=1)
    assert "secret%key" not in str(error.value)


@pytest.mark.parametrize(
    ("environment", "message"),
    [
        ({"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": ""}, "method=operator requires accessKey and secretKey"),
        ({"AWS_SECRET_ACCESS_KEY": "a\nb"}, "line break"),
        ({"S3_BUCKET": ""}, "S3_BUCKET is not set"),
    ],
)
def test_credentials_that_the_operator_cannot_use_are_rejected(environment: dict[str, str], message: str) -> None:
    with pytest.raises(BadParameters, match=message):
        new_object(**environment)


def test_method_operator_is_rejected_if_a_backup_key_is_set() -> None:
    unused: Any = None
    with pytest.raises(BadParameters, match="tiphys-backup-key"):
        operator_backup.back_up_by_operator(
            unused, unused, unused, unused, {"TIPHYS_BACKUP_KEY": "x"}, include=[], exclude=[], parallel=1
        )


def test_selection_is_converted_to_mysql_shell_options() -> None:
    own = ["mysql_innodb_cluster_metadata", "tiphys"]
    assert dump_options([], [], 8) == {"threads": 8, "excludeSchemas": own}
    assert dump_options(["shop"], ["old", "shop.log`x"], 2) == {
        "threads": 2,
        "includeSchemas": ["shop"],
        "excludeSchemas": [*own, "old"],
        "excludeTables": ["`shop`.`log``x`"],
    }
    for include, exclude, message in (
        (["shop*"], [], r"not support wildcard patterns such as 'shop\*'"),
        ([], ["shop.t?"], "not support wildcard patterns"),
        (["shop.orders"], [], "only whole schemas, not 'shop.orders'"),
    ):
        with pytest.raises(BadParameters, match=message):
            dump_options(include, exclude, 1)


def test_status_gives_the_source_pod() -> None:
    status = {"status": "Completed", "source": "mysqladmin@demo-1.demo-instances.ns.svc.cluster.local:3306"}
    assert MySQLBackupStatus.of({"status": status}).pod == "demo-1"
    assert MySQLBackupStatus.of({}) == MySQLBackupStatus("", "", "", "") and MySQLBackupStatus.of({}).pod == ""


@pytest.mark.parametrize(
    ("given", "foreign"),
    [
        ("latest", False),
        ("demo-20261121-163000", False),
        ("mysqlbackup/nightly", True),
        ("s3://other-bucket/some/Folder_1/", True),
    ],
)
def test_backup_reference_matches_the_parameter_pattern(given: str, foreign: bool) -> None:
    assert is_foreign(BACKUP.convert(given, None, None)) is foreign


@pytest.mark.parametrize("init", [{"clone": {}}, {"dump": {"storage": {"s3": {}}}}, {"dump": {"options": {"x": 1}}}])
def test_unsupported_init_db_error_names_the_field(init: dict[str, Any]) -> None:
    with pytest.raises(InvalidSpec, match=r"^spec\.initDB"):
        parse_init({"spec": {"initDB": init}})
    assert parse_init({"spec": {}}) is None


def test_local_operator_selects_like_mysql_shell() -> None:
    selection = ShellSelection(options=dump_options(["shop"], ["shop.log`x", "shop.a-b"], 2))
    assert [selection.schema(name) for name in ("shop", "old", "tiphys")] == [True, False, False]
    assert [selection.table("shop", name) for name in ("orders", "log`x", "a-b")] == [True, False, False]
    users = ShellSelection(options={"excludeUsers": ["mysqladmin", "'root'@'%'"]})
    assert [users.user(name) for name in ("mysql.sys", "mysqladmin", "root", "shopper")] == [False, False, False, True]
    plain = ShellSelection(options={"includeTables": ["shop.orders"]})
    assert [plain.table(*name.split(".")) for name in ("shop.orders", "shop.log", "old.log")] == [True, False, True]
