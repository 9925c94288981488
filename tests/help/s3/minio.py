"""A real MinIO server, for tests of policies and quotas."""

import json
import re
import subprocess
from contextlib import contextmanager

from steps.clients.s3.settings import Settings
from tests.help import PROJECT
from tests.help.local.platform import free_port
from tests.help.programs.needed_programs import require
from tests.help.suite.leftovers import marked
from tests.help.waiting import eventually

DOCS = PROJECT / "docs" / "shared-bucket.md"


class Minio:
    """A MinIO server with the bucket `shared`."""

    def __init__(self, folder):
        self.folder, self.url = folder, f"http://127.0.0.1:{free_port()}"
        self.environment = {
            "HOME": str(folder),
            "MINIO_ROOT_USER": "admin",
            "MINIO_ROOT_PASSWORD": "admin-secret",
            "MINIO_BROWSER": "off",
            "MINIO_UPDATE": "off",
            "MC_HOST_test": self.url.replace("//", "//admin:admin-secret@"),
            "PATH": "/usr/bin:/bin",
        }
        command = [require("minio"), "server", "--quiet", "--address", self.url[7:], str(folder / "data")]
        self.process = subprocess.Popen(command, env=marked(self.environment), stdout=subprocess.DEVNULL)

    def mc(self, *arguments, check=True):
        command = [require("mc"), *arguments]
        return subprocess.run(command, env=self.environment, check=check, capture_output=True).returncode == 0

    def add_team(self, name):
        """Create a MinIO user with the access policy from the Tiphys documentation."""
        [policy] = re.findall(r"```json\n(.*?)```", DOCS.read_text(), re.DOTALL)
        self._add_user(name, policy.replace("BUCKET", "shared").replace("PREFIX", name))

    def add_mirror_users(self, source, mirror):
        """Create the users `puller` and `pusher` with the policies from the manual."""
        pull, push = re.findall(r"```json\n(.*?)```", DOCS.with_name("disaster-recovery.md").read_text(), re.DOTALL)
        self._add_user("puller", pull.replace("BUCKET", source))
        self._add_user("pusher", push.replace("BUCKET", mirror))

    def secret_values(self, user, bucket):
        return {
            "endpoint": self.url,
            "region": "us-east-1",
            "bucket": bucket,
            "accessKey": user,
            "secretKey": f"{user}-secret",
        }

    def _add_user(self, name, policy):
        path = self.folder / f"{name}.json"
        path.write_text(policy)
        self.mc("admin", "user", "add", "test", name, f"{name}-secret")
        self.mc("admin", "policy", "create", "test", name, str(path))
        self.mc("admin", "policy", "attach", "test", name, "--user", name)

    def settings(self, user, prefix):
        keys = {"AWS_ACCESS_KEY_ID": user, "AWS_SECRET_ACCESS_KEY": f"{user}-secret", "S3_REGION": "us-east-1"}
        return Settings.read({"S3_BUCKET": "shared", "S3_ENDPOINT": self.url, "S3_PREFIX": prefix, **keys})

    def add_reader(self, name):
        """Create a user who can only list and read."""
        allowed = {"Effect": "Allow", "Action": ["s3:GetObject", "s3:ListBucket"], "Resource": "arn:aws:s3:::shared*"}
        self._add_user(name, json.dumps({"Version": "2012-10-17", "Statement": [allowed]}))


@contextmanager
def running_minio(folder):
    require("mc")  # Fail before the server starts.
    server = Minio(folder)
    try:
        eventually(lambda: server.mc("mb", "--ignore-existing", "test/shared", check=False))
        yield server
    finally:
        server.process.terminate()
        server.process.wait(60)
