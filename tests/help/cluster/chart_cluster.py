"""An InnoDBCluster with the fields that Oracle's Helm chart renders, and a certificate for it."""

from datetime import UTC, datetime, timedelta
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from steps.cluster.model.resource import Cluster

RESOURCES = {"requests": {"cpu": "100m", "memory": "512Mi"}, "limits": {"memory": "2Gi"}}


def placement(name: str) -> dict[str, Any]:
    """Return pod placement rules whose selectors match the cluster `name` and an application called `shop`."""
    zone = {"topologyKey": "topology.kubernetes.io/zone"}
    instance = {"key": "app.kubernetes.io/instance", "operator": "In"}
    servers = {"matchExpressions": [{**instance, "values": [f"mysql-innodbcluster-{name}-mysql-server"]}]}
    members = {"matchLabels": {"mysql.oracle.com/cluster": name}}
    application = {"matchLabels": {"app": "shop"}}
    return {
        "tolerations": [{"key": "dedicated", "value": "mysql", "effect": "NoSchedule"}],
        "topologySpreadConstraints": [{**zone, "maxSkew": 1, "labelSelector": members}],
        "affinity": {
            "podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [{**zone, "labelSelector": servers}]},
            "podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [{**zone, "labelSelector": application}]},
        },
    }


def chart_cluster(labels: dict[str, str] | None = None, **changes: Any) -> Cluster:
    """Return the cluster `shop`. `changes` replace fields of its spec."""
    spec = {
        "instances": 5,
        "tlsUseSelfSigned": False,
        "router": {"instances": 4, "tlsSecretName": "shop-router-tls"},
        "secretName": "shop-cluster-secret",
        "imagePullPolicy": "IfNotPresent",
        "baseServerId": 7000,
        "version": "9.1.0",
        "serviceAccountName": "shop-sa",
        "tlsCASecretName": "shop-ca",
        "tlsSecretName": "shop-tls",
        "mycnf": "[mysqld]\nmax_connections=777\nwait_timeout=900\n",
        "datadirVolumeClaimTemplate": {
            "storageClassName": "fast",
            "accessModes": ["ReadWriteOnce"],
            "resources": {"requests": {"storage": "200Gi"}},
        },
        "keyring": {
            "encryptedFile": {
                "fileName": "keys",
                "password": "shop-keyring",
                "storage": {"persistentVolumeClaim": {"claimName": "keyrings"}},
            }
        },
        "initDB": {"clone": {"donorUrl": "root@old:3306", "secretKeyRef": {"name": "donor"}}},
        "backupProfiles": [{"name": "s3"}],
        "backupSchedules": [{"name": "nightly", "schedule": "0 1 * * *", "backupProfileName": "s3"}],
        "podSpec": {"containers": [{"name": "mysql", "resources": RESOURCES}], **placement("shop")},
        "podLabels": {"database": "shop", "team": "sales"},
        "podAnnotations": {"sidecar.istio.io/inject": "false"},
        "service": {
            "type": "LoadBalancer",
            "annotations": {
                "service.beta.kubernetes.io/aws-load-balancer-scheme": "internal",
                "external-dns.alpha.kubernetes.io/hostname": "db.example.com",
            },
        },
        "metrics": {"enable": True, "image": "prom/mysqld-exporter:v0.15.1", "webConfig": "web", "monitor": True},
        "readReplicas": [{"name": "reports", "baseServerId": 8000}],
    }
    metadata = {"name": "shop", "labels": labels or {}}
    return Cluster(
        {"apiVersion": "mysql.oracle.com/v2", "kind": "InnoDBCluster", "metadata": metadata, "spec": spec | changes}
    )


def certificate(*hosts: str) -> str:
    """Return a self-signed certificate for `hosts` in PEM format."""
    key, now = ec.generate_private_key(ec.SECP256R1()), datetime.now(UTC)
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "mysql")])
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, now, now + timedelta(days=1))
    builder = builder.add_extension(x509.SubjectAlternativeName([x509.DNSName(host) for host in hosts]), critical=False)
    return builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM).decode()
