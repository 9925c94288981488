"""The model of a cluster: its Kubernetes objects, spec, settings, labels and annotations."""
