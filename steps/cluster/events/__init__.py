"""The application's scheduled events, which MySQL does not carry over to a new primary."""
