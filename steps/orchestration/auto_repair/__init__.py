"""The parts of automatic repairs that other runbooks use. See docs/advice.md#automatic-repairs."""
