"""Downloads a run's report files from S3."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path, PurePosixPath

import click

from steps.backups.sealed_report import SEALED, open_files
from steps.clients.kube.api import Object
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import nodes_of
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.inventory import list_objects
from steps.core.errors import StepError
from tiphys.argo.nodes import phase_of
from tiphys.clients.keyring import read_keyring
from tiphys.clients.s3 import reports_bucket
from tiphys.clients.user import UserClient, safe
from tiphys.errors import ToolError

REPORT_NAMES = ("report", "junit")
"""File name prefixes of report artifacts."""
PAGE, PAGES = "report.html", "drills"
"""File name of the HTML report, and name of the folder next to it that contains the linked drill reports."""


@dataclass(frozen=True)
class Artifact:
    """An artifact of a run and its location in S3."""

    name: str
    file: str
    bucket: str | None
    key: str


def artifacts(workflow: Object) -> list[Artifact]:
    """Return a run's report artifacts. If several steps wrote the same file, only the newest is returned."""
    newest: dict[str, Artifact] = {}
    nodes = sorted(nodes_of(workflow).values(), key=lambda node: node.get("finishedAt") or "")
    for node in nodes:
        for artifact in (node.get("outputs") or {}).get("artifacts") or []:
            location = artifact.get("s3") or {}
            file = PurePosixPath(location.get("key") or "").name
            if file.startswith(REPORT_NAMES):
                newest[file] = Artifact(artifact["name"], file, location.get("bucket"), location["key"])
    return [newest[file] for file in sorted(newest)]


@contextmanager
def written(option: str) -> Iterator[None]:
    """Convert an OSError to a ToolError that suggests using `option` to choose another location."""
    try:
        yield
    except OSError as error:
        path = error.filename2 or error.filename
        raise ToolError(
            f"{path or 'the report'} cannot be written ({error.strerror or error}); choose another location with "
            f"{option}"
        ) from error


def fetch(cluster: UserClient, workflow: Object, folder: Path, endpoint: str | None = None) -> list[Path]:
    """Download a run's report into a folder, and return the files.

    Raises:
        ToolError: The run has no report, the download failed, or a file cannot be written.
    """
    name = name_of(workflow)
    report_artifacts = artifacts(workflow)
    if not report_artifacts:
        phase = phase_of(workflow)
        hint = f"it is {phase}; see `tiphys logs {name} -n {cluster.namespace}`"
        raise ToolError(f"run {name} has no report: {hint}")
    paths = []
    with reports_bucket(cluster, endpoint) as bucket, written("--out"):
        folder.mkdir(parents=True, exist_ok=True)
        for artifact in report_artifacts:
            path = folder / artifact.file
            try:
                bucket.client.download_file(artifact.bucket or bucket.name, artifact.key, str(path))
            except OSError:
                raise
            except Exception as error:  # boto3 errors have no narrower common base class
                raise ToolError(
                    f"could not download {artifact.key} from S3: {error}. Check that the object still exists and "
                    "that S3 is up (`tiphys status`)"
                ) from error
            paths.append(path)
            if artifact.file == PAGE:
                paths += _fetch_linked_pages(bucket.root(bucket.name), artifact.key, folder)
    return _with_row_values(cluster, paths)


def fetch_stored(cluster: UserClient, name: str, folder: Path, endpoint: str | None = None) -> list[Path]:
    """Download the report of a run whose Workflow is gone, and return its files, if the bucket has any.

    If several runs have had this name, the newest report is used.
    """
    paths = []
    with reports_bucket(cluster, endpoint) as bucket, written("--out"):
        stored = [each for each in list_objects(bucket, f"{safe(name, 'run')}/") if _is_report(each.key)]
        if not stored:
            return []
        newest = PurePosixPath(max(stored, key=lambda each: each.modified).key).parent
        folder.mkdir(parents=True, exist_ok=True)
        for key in (PurePosixPath(each.key) for each in stored):
            if key.parent == newest:
                paths.append(folder / key.name)
                paths[-1].write_bytes(bucket.get(str(key)))
        paths += _fetch_linked_pages(bucket, str(newest / PAGE), folder)
    return _with_row_values(cluster, paths)


def _is_report(key: str) -> bool:
    return PurePosixPath(key).name.startswith(REPORT_NAMES)


def _with_row_values(cluster: UserClient, paths: list[Path]) -> list[Path]:
    """Replace the encrypted file with its content. Without the key, only print a warning."""
    sealed = next((path for path in paths if path.name == SEALED), None)
    if sealed is None:
        return paths
    try:
        with written("--out"):
            opened = open_files(sealed, read_keyring(cluster, "it is encrypted"))
    except StepError as error:
        click.echo(f"Warning: The report lacks its row values, because {SEALED} cannot be opened: {error}", err=True)
        return paths
    sealed.unlink()
    return sorted({*paths, *opened} - {sealed})


def _fetch_linked_pages(bucket: Bucket, page: str, folder: Path) -> list[Path]:
    """Download the drill reports that a game day's report links to."""
    prefix = f"{page.rpartition('/')[0]}/{PAGES}/"
    paths = []
    for key in sorted(bucket.keys(prefix)):
        path = folder / PAGES / PurePosixPath(key).name
        path.parent.mkdir(exist_ok=True)
        path.write_bytes(bucket.get(key))
        paths.append(path)
    return paths
