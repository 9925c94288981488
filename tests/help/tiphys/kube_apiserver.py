"""A real kube-apiserver and etcd on loopback, without controllers, for tests of RBAC and admission."""

import json
import secrets
import subprocess
from contextlib import ExitStack, contextmanager, suppress

from steps.clients.kube.errors import ApiError
from tests.help.local.platform import free_ports
from tests.help.programs.needed_programs import on_demand, require
from tests.help.waiting import eventually
from tiphys.clients.objects import ObjectClient
from tiphys.clients.user import Address

ADMIN = "admin"


@contextmanager
def kube_apiserver(folder, users, namespace):
    """Yield a client for `ADMIN` and for each of `users`, by name. The server has Argo's minimal CRDs."""
    port, etcd_port, peer_port = free_ports(3)
    etcd = f"http://127.0.0.1:{etcd_port}"
    key = folder / "key.pem"
    certificate = folder / "certificate.pem"
    request = "req -x509 -newkey rsa:2048 -nodes -subj /CN=test -addext subjectAltName=IP:127.0.0.1"
    subprocess.run(
        [require("openssl"), *request.split(), "-keyout", key, "-out", certificate], check=True, capture_output=True
    )
    tokens = {user: secrets.token_hex() for user in (ADMIN, *users)}
    lines = [f"{token},{user},{user},{'system:masters' if user == ADMIN else 'all'}" for user, token in tokens.items()]
    (folder / "tokens").write_text("\n".join(lines))
    options = {
        "etcd": {
            "data-dir": folder / "etcd",
            "listen-client-urls": etcd,
            "advertise-client-urls": etcd,
            "listen-peer-urls": f"http://127.0.0.1:{peer_port}",
        },
        "kube-apiserver": {
            "etcd-servers": etcd,
            "bind-address": "127.0.0.1",
            "advertise-address": "127.0.0.1",
            "endpoint-reconciler-type": "none",
            "secure-port": port,
            "tls-cert-file": certificate,
            "tls-private-key-file": key,
            "authorization-mode": "RBAC",
            "token-auth-file": folder / "tokens",
            "service-account-issuer": "test",
            "service-account-key-file": key,
            "service-account-signing-key-file": key,
        },
    }
    with ExitStack() as stack:
        for program, flags in options.items():
            log = stack.enter_context((folder / f"{program}.log").open("w"))
            command = [on_demand(program), *(f"--{name}={value}" for name, value in flags.items())]
            stack.callback(stack.enter_context(subprocess.Popen(command, stdout=log, stderr=log)).kill)
        server = {"server": f"https://127.0.0.1:{port}", "certificate-authority": str(certificate)}
        clients = {
            user: _client(folder / f"kubeconfig-{number}", server, tokens[user], namespace)
            for number, user in enumerate(tokens)
        }
        admin = clients[ADMIN]
        _wait_for(admin, "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/system:basic-user")
        for kind in ("Workflow", "WorkflowTemplate", "CronWorkflow"):
            admin.create_object(_definition(kind))
            _wait_for(admin, admin.path(f"{kind.lower()}s"))
        eventually(lambda: len(_wait_for(admin, "/apis/argoproj.io/v1alpha1")["resources"]) == 3, "the discovery")
        yield clients


def _client(file, server, token, namespace):
    config = {
        "clusters": [{"name": "test", "cluster": server}],
        "users": [{"name": "test", "user": {"token": token}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        "current-context": "test",
    }
    file.write_text(json.dumps(config))
    return ObjectClient(Address(file, None, namespace))


def _wait_for(client, path):
    def exists():
        with suppress(ApiError):
            return client.call("GET", path)

    return eventually(exists, path, seconds=180, interval=0.3)


def _definition(kind):
    """Return a CRD like those in Argo's manifests/base/crds/minimal, which let unknown fields reach a policy."""
    anything = {"type": "object", "x-kubernetes-map-type": "atomic", "x-kubernetes-preserve-unknown-fields": True}
    schema = {"openAPIV3Schema": {"type": "object", "properties": {"spec": anything, "status": anything}}}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{kind.lower()}s.argoproj.io"},
        "spec": {
            "group": "argoproj.io",
            "scope": "Namespaced",
            "names": {"kind": kind, "plural": f"{kind.lower()}s"},
            "versions": [{"name": "v1alpha1", "served": True, "storage": True, "schema": schema}],
        },
    }
