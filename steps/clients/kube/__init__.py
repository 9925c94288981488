"""A thin Kubernetes client that returns plain dicts and raises step errors."""
