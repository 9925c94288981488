"""Passes the records of a verification to the later steps, and to a retry of the step that has written them."""

import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

from steps.backups.scratch.records import VerificationRequest, dump_record, load_record
from steps.backups.sealed_report import SEALED
from steps.clients.s3 import run_folder
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.core.digests import digest_of, require_digest
from steps.core.outputs import digest_output, outputs_folder, write_output

DIGESTS = "tiphys.dev/verified-stages"
"""Annotation of the scratch cluster with the digest of each file that the finished stages have uploaded, as JSON."""


def save_record(file: str, record: Any) -> Path:
    """Write a record to the outputs folder, and return its path."""
    path = outputs_folder() / file
    path.write_bytes(dump_record(record))
    return path


class Stages:
    """Runs each stage of a verification once, however often its step is retried.

    A repeated stage could give a wrong result. For example, the data no longer equals the backup once a replay has
    begun. Each record is therefore uploaded as soon as its stage ends. Its digest is stored on the scratch cluster,
    because other people may be able to write to the bucket. Until that cluster exists, a retry starts from the top.
    """

    def __init__(self, kube: Kube, request: VerificationRequest) -> None:
        self._request = request
        self._scratch = ClusterHandle(kube, request.scratch)
        found = self._scratch.find()
        self._digests: dict[str, str] = json.loads(found.annotations.get(DIGESTS, "{}")) if found else {}
        for file, digest in self._digests.items():
            content = run_folder.download(file) or b""
            require_digest(file, content, digest)
            (outputs_folder() / file).write_bytes(content)

    def run[T](self, file: str, kind: type[T], stage: Callable[[Kube, VerificationRequest], T]) -> T:
        """Return the record of a stage. The stage runs only if no earlier attempt has finished it."""
        path = outputs_folder() / file
        if file not in self._digests:
            self._keep(save_record(file, stage(self._scratch.kube, self._request)))
        # The report of a run that ends in a later stage needs this output.
        write_output(digest_output(file), digest_of(path.read_bytes()))
        return load_record(kind, path)

    def _keep(self, record: Path) -> None:
        if not run_folder.run_folder():
            return
        for path in (record, outputs_folder() / SEALED):
            if path.exists() and path.name not in self._digests:
                run_folder.upload(path)
                self._digests[path.name] = digest_of(path.read_bytes())
        if self._scratch.find():
            self._scratch.patch({"metadata": {"annotations": {DIGESTS: json.dumps(self._digests)}}})
