"""Builds JUnit XML with one test case per check, so that CI systems can display a run as test results."""

import re
from xml.etree import ElementTree

_FORBIDDEN = re.compile("[^\t\n\r\x20-\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]")
"""Characters that are not allowed in XML, even if escaped."""


class Suite:
    """A JUnit test suite.

    Args:
        name: Suite name, also used as the class name of its test cases.
        timestamp: Start time in ISO 8601 format.
    """

    def __init__(self, name: str, timestamp: str, seconds: float) -> None:
        self.name = name
        self._suite = ElementTree.Element("testsuite", name=name, timestamp=timestamp, time=f"{seconds:.3f}")

    def case(
        self, title: str, seconds: float, problem: str, *, type: str = "", kind: str = "failure", skipped: str = ""
    ) -> None:
        """Add a test case.

        Args:
            problem: Failure message. Empty if the check passed.
            type: Failure type, such as the verdict.
            kind: ``failure``, or ``error`` if the check could not be evaluated.
            skipped: Reason why the check was skipped. Empty if it ran.
        """
        title, problem, skipped = (_FORBIDDEN.sub("?", text) for text in (title, problem, skipped))
        element = ElementTree.SubElement(
            self._suite, "testcase", classname=self.name, name=title, time=f"{seconds:.3f}"
        )
        if problem:
            ElementTree.SubElement(element, kind, message=problem, type=type).text = problem
        elif skipped:
            ElementTree.SubElement(element, "skipped", message=skipped)

    def to_xml(self) -> bytes:
        for attribute, tag in (("failures", "failure"), ("errors", "error"), ("skipped", "skipped")):
            self._suite.set(attribute, str(len(self._suite.findall(f"testcase/{tag}"))))
        self._suite.set("tests", str(len(self._suite.findall("testcase"))))
        tree = ElementTree.Element("testsuites")
        tree.append(self._suite)
        ElementTree.indent(tree)
        text: str = ElementTree.tostring(tree, encoding="unicode")
        return f"<?xml version='1.0' encoding='utf-8'?>\n{text}\n".encode()
