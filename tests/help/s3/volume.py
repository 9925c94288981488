"""Runs the commands of the backup volume's pod as processes over a folder."""

import os
import subprocess
import sys
from contextlib import closing, suppress
from http.client import HTTPConnection
from pathlib import Path

from steps.clients.s3 import gateway
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.settings import Settings
from tests.help.local.platform import own_subnet
from tests.help.programs.needed_programs import require
from tests.help.suite.leftovers import marked
from tests.help.waiting import eventually
from tiphys.install import pack


class GatewayPod:
    """`bucket` uses the proxy, and `direct` uses versitygw without it."""

    def __init__(self, folder, access="access", secret="secret"):
        self.root, self.host = folder / "tiphys", f"{own_subnet(77)}.2"
        self.keys = {"ROOT_ACCESS_KEY": access, "ROOT_SECRET_KEY": secret}
        self.environment = {
            "S3_BUCKET": gateway.NAME,
            "S3_ENDPOINT": f"http://{self.host}:7070",
            "S3_REGION": "us-east-1",
            "AWS_ACCESS_KEY_ID": access,
            "AWS_SECRET_ACCESS_KEY": secret,
        }
        self.bucket, self.direct = self._bucket(7070), self._bucket(7071)

    def _bucket(self, port):
        settings = Settings.read(self.environment | {"S3_ENDPOINT": f"http://{self.host}:{port}"})
        return Bucket(settings.client(16), gateway.NAME)

    def __enter__(self):
        objects = pack.gateway_objects()
        (pod,) = (item["spec"]["template"]["spec"] for item in objects if item["kind"] == "Deployment")
        server, proxy = (
            [word.replace("/data/tiphys", str(self.root)).replace("127.0.0.1", self.host) for word in each["command"]]
            for each in pod["containers"]
        )
        path = f"{Path(require('versitygw')).parent}:{Path(sys.executable).parent}:{os.defpath}"
        self.processes = [
            subprocess.Popen(command, env=marked({"PATH": path, **self.keys}), stdout=subprocess.DEVNULL)
            for command in ([*proxy, self.host], server)
        ]
        try:
            eventually(self._is_ready)
        except BaseException:
            self.__exit__()
            raise
        return self

    def _is_ready(self):
        with suppress(OSError), closing(HTTPConnection(self.host, 7070, timeout=30)) as connection:
            connection.request("GET", "/health")
            return connection.getresponse().status == 200

    def __exit__(self, *_):
        for process in self.processes:
            process.kill()
            process.wait(60)
        self.bucket.close()
        self.direct.close()
