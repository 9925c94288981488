"""A temporary folder that receives a dump in place of a bucket."""

import shutil
import tempfile
import weakref
from pathlib import Path
from typing import Any

from steps.clients.s3.bucket import Bucket
from steps.core.errors import StepError


class FolderBucket(Bucket):
    """Supports only what `write_dump` needs, for one dump. The folder is deleted with this object."""

    def __init__(self) -> None:
        self.folder = Path(tempfile.mkdtemp(prefix="tiphys-dump-"))
        weakref.finalize(self, shutil.rmtree, self.folder, ignore_errors=True)
        super().__init__(_Uploads(self.folder), str(self.folder), checksum=False)

    def put(self, key: str, content: bytes) -> None:
        self.delete(key)
        _append(self.folder / key, content)

    def put_new(self, key: str, content: bytes, *, placeholder: bool = False) -> None:
        self.put(key, content)  # No other process knows the folder.

    def keys(self, prefix: str, *, after: str = "") -> dict[str, int]:
        return {prefix + path.name: path.stat().st_size for path in (self.folder / prefix).iterdir()}

    def delete(self, key: str) -> None:
        (self.folder / key).unlink(missing_ok=True)


class _Uploads:
    """The boto3 calls of `BackupWriter` and of `Upload`, which sends its parts in order."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder

    def create_multipart_upload(self, **request: Any) -> dict[str, str]:
        self.abort_multipart_upload(**request)
        return {"UploadId": request["Key"]}

    def upload_part(self, **request: Any) -> dict[str, str]:
        _append(self._folder / request["Key"], request["Body"].read())
        return {"ETag": ""}

    def complete_multipart_upload(self, **request: Any) -> None:
        """Do nothing, because the parts are already in their file."""

    def abort_multipart_upload(self, **request: Any) -> None:
        (self._folder / request["Key"]).unlink(missing_ok=True)

    def delete_objects(self, **_: Any) -> dict[str, Any]:
        return {}  # The caller deletes each unconfirmed key by itself.


def _append(path: Path, content: bytes) -> None:
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("ab") as file:
            file.write(content)
    except OSError as error:
        raise StepError(
            f"Neither the bucket nor the pod's disk can store the temporary dump: {error}. Make the bucket writable, "
            "or recover fewer tables at a time."
        ) from error
