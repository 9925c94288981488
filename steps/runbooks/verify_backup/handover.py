"""The options and files with which the steps of a verification pass records to each other."""

from pathlib import Path
from typing import Any

from steps.backups.key_policy import accept_unencrypted
from steps.backups.scratch.records import ORDER, VerificationRequest, dump_record, load_record
from steps.core.declare import input_file, option
from steps.core.outputs import outputs_folder
from steps.core.parameters import NAMESPACE_NAME

namespace_option = option("--namespace", required=True, type=NAMESPACE_NAME, help="Namespace of the scratch cluster.")
request_file = input_file("--order", ORDER, "The verification request written by verify-prepare.")


def load_request(path: Path) -> VerificationRequest:
    """Read the verification request, and apply its `accept` to this step."""
    request = load_record(VerificationRequest, path)
    accept_unencrypted(request.accept, request.backup)
    return request


def save_record(file: str, record: Any) -> Path:
    """Write a record to the outputs folder, and return its path."""
    path = outputs_folder() / file
    path.write_bytes(dump_record(record))
    return path
