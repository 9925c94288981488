"""Prints a CycloneDX SBOM of the step image, with its Python and Debian packages.

Run it with the image's Python. The output is deterministic.
"""

import json
import sys
from collections.abc import Iterator
from importlib.metadata import distributions, version
from pathlib import Path
from typing import Any
from urllib.parse import quote

DPKG = Path("/var/lib/dpkg/status")


def python_packages() -> Iterator[dict[str, Any]]:
    """Yield the Python packages installed in this environment."""
    for distribution in distributions():
        name = str(distribution.metadata["Name"]).lower().replace("_", "-")
        licence = distribution.metadata.json.get("license_expression")
        component = {
            "type": "library",
            "name": name,
            "version": distribution.version,
            "purl": f"pkg:pypi/{name}@{distribution.version}",
        }
        yield {**component, "licenses": [{"expression": licence}]} if licence else component


def debian_packages(status: str) -> Iterator[dict[str, Any]]:
    """Yield the installed packages listed in a dpkg status file."""
    for paragraph in status.split("\n\n"):
        fields = dict(line.split(": ", 1) for line in paragraph.splitlines() if ": " in line and line[0] != " ")
        if not fields.get("Status", "").endswith(" installed"):
            continue
        name, package_version, architecture = fields["Package"], fields["Version"], fields["Architecture"]
        purl = f"pkg:deb/debian/{quote(name)}@{quote(package_version)}?arch={architecture}"
        yield {"type": "library", "name": name, "version": package_version, "purl": purl}


def sbom() -> dict[str, Any]:
    """Return the complete CycloneDX document."""
    components = [*python_packages(), *(debian_packages(DPKG.read_text()) if DPKG.exists() else ())]
    python_version = f"{sys.version_info.major}.{sys.version_info.minor}.{sys.version_info.micro}"
    return {
        "bomFormat": "CycloneDX",
        "specVersion": "1.6",
        "version": 1,
        "metadata": {
            "component": {"type": "container", "name": "registry.invalid/tiphys/step", "version": version("tiphys")}
        },
        "components": [
            {
                "type": "platform",
                "name": "python",
                "version": python_version,
                "purl": f"pkg:generic/python@{python_version}",
            },
            *sorted(components, key=lambda component: str(component["purl"])),
        ],
    }


if __name__ == "__main__":
    json.dump(sbom(), sys.stdout, indent=1)
