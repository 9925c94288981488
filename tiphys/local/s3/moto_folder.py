"""A moto S3 server backed by a directory: ``python -m tiphys.local.s3.moto_folder HOST PORT FOLDER``.

moto normally keeps objects in memory. This server writes each object to ``FOLDER/BUCKET/KEY`` before acknowledging the
upload. versitygw's posix backend uses the same layout, so each server can read the other's data.
"""

import logging
import mimetypes
import os
import sys
import tempfile
import threading
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import flask
from moto.core.models import DEFAULT_ACCOUNT_ID
from moto.moto_server.werkzeug_app import create_backend_app
from moto.s3.exceptions import S3ClientError
from moto.s3.models import FakeBucket, FakeKey, S3Backend, s3_backends
from werkzeug.serving import make_server

from tiphys.local.s3.credentials import REGION

UPLOADS = ".sgwtmp"
"""Directory in which versitygw keeps a bucket's incomplete uploads. It is excluded from listings."""
ETAG = "user.etag"
"""The extended attribute in which versitygw keeps an object's ETag."""
DENIED = "<Error><Code>InvalidAccessKeyId</Code><Message>This is not the platform's access key.</Message></Error>"


class FileObject(FakeKey):
    """An S3 object whose content is stored in a file instead of in memory."""

    # Use the base class's module name, because moto infers a class's AWS service from that name.
    __module__ = FakeKey.__module__

    def __init__(self, bucket: str, name: str, file: Path) -> None:
        status = file.stat()
        try:
            etag = os.getxattr(file, ETAG).decode().strip('"')
        except OSError:
            # Generate an ETag with the multipart suffix "-1", so that clients do not treat it as an MD5 hash.
            etag = f"{status.st_mtime_ns:032x}-1"
        super().__init__(name, b"", DEFAULT_ACCOUNT_ID, REGION, etag=etag, version_id="null", bucket_name=bucket)
        self._file = file
        self.contentsize = status.st_size
        self.last_modified = datetime.fromtimestamp(status.st_mtime, UTC).replace(tzinfo=None)
        self.set_metadata({"Content-Type": mimetypes.guess_type(name)[0] or "binary/octet-stream"})

    @property
    def value(self) -> bytes:
        return self._file.read_bytes()

    @value.setter
    def value(self, _content: bytes) -> None:
        """Ignore the empty initial content that the base class assigns."""


class FolderBackend(S3Backend):
    """A moto S3 backend that stores each bucket as a subdirectory of `folder`."""

    def __init__(self, folder: Path) -> None:
        super().__init__("aws", DEFAULT_ACCOUNT_ID)
        self._folder = folder
        for root in filter(Path.is_dir, folder.iterdir()):
            bucket = self.create_bucket(root.name, REGION)
            for file in filter(Path.is_file, root.rglob("*")):
                name = str(file.relative_to(root))
                if not name.startswith(f"{UPLOADS}/"):
                    bucket.keys.setlist(name, [FileObject(root.name, name, file)])

    def create_bucket(self, bucket_name: str, *arguments: Any, **options: Any) -> FakeBucket:
        uploads = self._file(bucket_name, UPLOADS)
        bucket = super().create_bucket(bucket_name, *arguments, **options)
        uploads.mkdir(parents=True, exist_ok=True)
        return bucket

    def put_object(self, bucket_name: str, key_name: str, value: bytes, *arguments: Any, **options: Any) -> FakeKey:
        """Store an object, writing its file atomically."""
        bucket, file = self.get_bucket(bucket_name), self._file(bucket_name, key_name)
        file.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=self._file(bucket_name, UPLOADS)) as upload:
            Path(upload, "content").write_bytes(value)
            Path(upload, "content").replace(file)
        in_memory = super().put_object(bucket_name, key_name, value, *arguments, **options)
        with suppress(OSError):  # Ignore the error if the file system does not support extended attributes.
            os.setxattr(file, ETAG, in_memory.etag.encode())
        stored = FileObject(bucket_name, key_name, file)
        stored.checksum_value, stored.multipart = in_memory.checksum_value, in_memory.multipart
        bucket.keys.setlist(key_name, [stored])
        in_memory.dispose()
        return stored

    def delete_object(
        self, bucket_name: str, key_name: str, *arguments: Any, **options: Any
    ) -> tuple[bool, dict[str, Any]]:
        """Delete an object and any parent directories that become empty."""
        if key_name in self.get_bucket(bucket_name).keys:
            file = self._file(bucket_name, key_name)
            file.unlink(missing_ok=True)
            with suppress(OSError):
                # `removedirs` cannot remove the bucket directory, which always contains the `UPLOADS` subdirectory.
                os.removedirs(file.parent)
        return super().delete_object(bucket_name, key_name, *arguments, **options)

    def _file(self, bucket: str, key: str) -> Path:
        parts = f"{bucket}/{key}".split("/")
        if {"", ".", ".."} & set(parts):
            raise S3ClientError("InvalidArgument", "The local S3 server accepts only keys that are plain file paths.")
        return self._folder.joinpath(*parts)


def serve(host: str, port: int, folder: Path, access_key: str) -> None:
    """Run the S3 server forever. Requests must contain `access_key`, but moto does not verify their signatures."""
    s3_backends[DEFAULT_ACCOUNT_ID]["aws"] = FolderBackend(folder)
    app = create_backend_app("s3")
    lock = threading.Lock()

    @app.before_request
    def answer() -> flask.typing.ResponseReturnValue:
        # Read the request body before taking the lock, so that a slow client does not block other clients.
        flask.request.get_data()
        if access_key not in flask.request.headers.get("Authorization", "") + flask.request.full_path:
            return DENIED, 403
        with lock:  # Handle one request at a time, because moto's conditional writes and listings are not thread-safe.
            return app.dispatch_request()

    logging.getLogger("werkzeug").setLevel(logging.WARNING)
    make_server(host, port, app, threaded=True).serve_forever()


if __name__ == "__main__":
    serve(sys.argv[1], int(sys.argv[2]), Path(sys.argv[3]), os.environ["ROOT_ACCESS_KEY"])
