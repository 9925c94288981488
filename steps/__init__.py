"""The steps that runbooks run inside containers. Each step is a typed function and a click command."""
