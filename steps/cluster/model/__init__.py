"""What a cluster is: its Kubernetes objects, spec, settings, labels and annotations."""
