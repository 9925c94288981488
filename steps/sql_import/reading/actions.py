"""The second pass over a SQL file, which yields the statements to run."""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from steps.cluster.model.application_account import import_definer
from steps.core.errors import Refused
from steps.sql_import.reading.interpreter import Interpreter
from steps.sql_import.reading.model import Action, FileContents, RawStatement


def actions(statements: Iterable[RawStatement], survey: FileContents) -> Iterator[Action]:
    """Yield the actions in the order of the file. The same file and survey always give the same actions.

    Raises:
        Refused: The survey has refusals, or the file is not the one that was surveyed.
    """
    if survey.refusals or survey.script:
        raise Refused.because(survey.refusals or [survey.script])
    options = replace(survey.options, definer=survey.options.definer or import_definer(survey.schemas))
    interpreter = Interpreter(FileContents(options), survey)
    for statement in statements:
        yield from interpreter.read(statement)
