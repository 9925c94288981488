"""rclone, which transfers the files of tools that cannot use a bucket."""

import os
import subprocess
import sys
from collections.abc import Mapping
from functools import cache
from pathlib import Path

from tests.help.programs.needed_programs import install, require

FASTEST = ("--transfers=16", "--no-check-dest", "--s3-no-check-bucket", "--s3-no-head", "--use-server-modtime")


@cache
def program() -> str:
    if code := install(["rclone"]):
        sys.exit(code)
    return str(require("rclone"))


def environment(s3: Mapping[str, str]) -> dict[str, str]:
    """Define the remotes `a` and `b` for a step's S3 server. Within one remote, rclone would let the server copy."""
    settings = {"TYPE": "s3", "PROVIDER": "Other", "ENV_AUTH": "true", "ENDPOINT": s3["S3_ENDPOINT"]}
    remotes = {f"RCLONE_CONFIG_{remote}_{name}": value for remote in "AB" for name, value in settings.items()}
    variables = {**os.environ, **s3, **remotes}
    variables.pop("AWS_CA_BUNDLE", None)  # rclone rejects it.
    return variables


def copy(source: str | Path, target: str | Path, s3: Mapping[str, str]) -> None:
    subprocess.run([program(), "copy", "--quiet", *FASTEST, source, target], env=environment(s3), check=True)
