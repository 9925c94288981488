"""Checks that the step image is at least as new as the template that runs it."""

import os
import re
from importlib.metadata import version

from steps.core.errors import BadParameters
from steps.core.log import log

VARIABLE = "TIPHYS_TEMPLATE_VERSION"
"""Version of Tiphys that rendered the template. It is unset for steps run by hand."""

_RELEASE = re.compile(r"(\d+)\.(\d+)\.(\d+)")


def check_template_version() -> None:
    """Check that the template is not newer than this program. An older template is accepted with a log message.

    Raises:
        BadParameters: The template is newer than this program, or its version is malformed.
    """
    template_version = os.environ.get(VARIABLE)
    if not template_version:
        return
    image_version = version("tiphys")
    template_release = _release(template_version)
    image_release = _release(image_version)
    if template_release > image_release:
        raise BadParameters(
            f"The template is from Tiphys {template_version}, but the step image contains Tiphys {image_version}. "
            f"The step did not run. Use step image {template_version} (if you mirror the image, copy that version to "
            f"your registry), or install the templates of Tiphys {image_version}."
        )
    if template_release < image_release:
        log("template-outdated", template_version=template_version, image_version=image_version)


def _release(text: str) -> tuple[int, ...]:
    """Return the major, minor and patch numbers of a version. A suffix such as `.dev1` is ignored."""
    match = _RELEASE.match(text)
    if not match:
        raise BadParameters(
            f"{text!r} is not a Tiphys version of the form X.Y.Z. Check {VARIABLE} in the template, or reinstall the "
            "templates with `tiphys install`."
        )
    return tuple(map(int, match.groups()))
