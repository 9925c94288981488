"""The diagnosis of an incident, which all runbooks share, and the advice that follows a run."""
