"""A temporary S3 server in a pod, whose volume is in memory and has a fixed size."""

from contextlib import contextmanager

from tests.help.local.apiserver import object_of
from tiphys.local.s3.build import VERSION

NAME = "second-bucket"
PORT = 7070


@contextmanager
def s3_pod(platform, *, is_full=False):
    """Yield the values of the bucket's Secret. It has the name and the keys of the installation's own bucket."""
    own = platform.kube.secret("tiphys-s3")
    script = [
        f"mkdir -p /data/buckets/{own['bucket']} /data/metadata",
        "cat /dev/zero >/data/filler" if is_full else "",
        f"exec versitygw --port :{PORT} --quiet posix --sidecar /data/metadata /data/buckets",
    ]
    keys = {"ROOT_ACCESS_KEY": "accessKey", "ROOT_SECRET_KEY": "secretKey"}
    container = {
        "name": "s3",
        "image": f"docker.io/versity/versitygw:v{VERSION}",
        "command": ["sh", "-c", "\n".join(script)],
        "env": [
            {"name": name, "valueFrom": {"secretKeyRef": {"name": "tiphys-s3", "key": key}}}
            for name, key in keys.items()
        ],
        "readinessProbe": {"tcpSocket": {"port": PORT}, "periodSeconds": 2},
        "volumeMounts": [{"name": "data", "mountPath": "/data"}],
    }
    volume = {"name": "data", "emptyDir": {"medium": "Memory", "sizeLimit": "1Mi" if is_full else "512Mi"}}
    platform.apply(object_of("Pod", NAME, spec={"containers": [container], "volumes": [volume]}))
    try:
        platform.kubectl("wait", "--for=condition=Ready", f"pod/{NAME}", "--timeout=300s")
        address = platform.kube.get("pods", NAME)["status"]["podIP"]
        yield own | {"endpoint": f"http://{address}:{PORT}", "region": "us-east-1"}
    finally:
        platform.kubectl("delete", "pod", NAME, "--now")
