"""Stores profiles for new clusters."""

import yaml

from steps.cluster.model.spec.profiles import PROFILES


def set_profiles(kube, **profiles):
    """Add keys to the ConfigMap. A value is a spec, its text, or None to remove the key."""
    if kube.find("configmaps", PROFILES) is None:
        kube.create("configmaps", {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": PROFILES}})
    data = {name: yaml.safe_dump(spec) if isinstance(spec, dict) else spec for name, spec in profiles.items()}
    kube.patch("configmaps", PROFILES, {"data": data})
