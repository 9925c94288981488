"""An exception for tests that interrupt a step."""


class Killed(BaseException):
    """Simulates a kill. It is a BaseException so that the code under test cannot handle it."""
