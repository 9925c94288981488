"""Keeps a backup, tries a migration on a restored copy, and only then runs it on production.

`python safe_migration.py` prints the WorkflowTemplate. safe-migration.yaml is the same in YAML.
"""

from hera.workflows import Container, Env, Parameter, Resources, SecretEnv, Step, Steps, WorkflowTemplate
from hera.workflows.models import Capabilities, PodSecurityContext, SeccompProfile, SecurityContext, TemplateRef

IMAGE = "registry.invalid/tiphys/step:0.10.0"
CLUSTER = "{{workflow.parameters.cluster}}"
COPY = "copy-{{=split(workflow.uid, '-')[0]}}"
ROUTER = "$({{=upper(replace(inputs.parameters.cluster, '-', '_'))}}_SERVICE_HOST)"
LOGIN = ("user", "password", "database")

# Pod Security `restricted` and quotas need these settings, also for the two containers that Argo adds.
ARGO_CONTAINERS = """\
{
  "initContainers": [{
    "name": "init",
    "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
    "resources": {"requests": {"cpu": "10m", "memory": "64Mi"}, "limits": {"cpu": "500m", "memory": "512Mi"}}
  }],
  "containers": [{
    "name": "wait",
    "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
    "resources": {"requests": {"cpu": "10m", "memory": "64Mi"}, "limits": {"cpu": "500m", "memory": "512Mi"}}
  }]
}
"""
RESTRICTED = {
    "pod_security_context": PodSecurityContext(
        run_as_non_root=True,
        run_as_user=65532,
        run_as_group=65532,
        seccomp_profile=SeccompProfile(type="RuntimeDefault"),
    ),
    "pod_spec_patch": ARGO_CONTAINERS,
    "security_context": SecurityContext(allow_privilege_escalation=False, capabilities=Capabilities(drop=["ALL"])),
    "resources": Resources(cpu_request="50m", memory_request="128Mi", cpu_limit="1", memory_limit="512Mi"),
}

MIGRATE = """\
from os import environ
from mysql.connector import connect

login = {key: environ[key] for key in ("user", "password", "database")}
with connect(host=environ["ROUTER"], port=6446, autocommit=True, use_pure=True, **login) as connection:
    cursor = connection.cursor(buffered=True)
    cursor.execute(environ["SQL"])
    while cursor.nextset():  # A later statement's error is raised only when its result is read.
        pass
"""

REMOVE_COPY = """\
import sys
from steps.api import connect_kube, poll

namespace, copy = sys.argv[1:]
kube, selector = connect_kube(namespace), f"mysql.oracle.com/cluster={copy}"
if kube.find("innodbclusters", copy):
    kube.delete("innodbclusters", copy)
if all(kube.find("innodbclusters", copy) or kube.all("pods", selector) for _ in poll(600, interval=2)):
    sys.exit(f"{copy} is still being deleted. Afterwards, delete its volumes and the Secret {copy}-root.")
for claim in kube.all("persistentvolumeclaims", selector):
    kube.delete("persistentvolumeclaims", claim["metadata"]["name"])
if kube.find("secrets", f"{copy}-root"):
    kube.delete("secrets", f"{copy}-root")
"""


def call(runbook: str, arguments: dict[str, str]) -> Step:
    return Step(name=runbook, template_ref=TemplateRef(name=runbook, template="call"), arguments=arguments)


with WorkflowTemplate(
    name="safe-migration",
    entrypoint="main",
    on_exit="remove-copy",
    arguments=[Parameter(name="cluster"), Parameter(name="secret"), Parameter(name="sql")],
) as template:
    with Steps(name="main"):
        call("backup", {"cluster": CLUSTER, "keep-days": "30", "note": "before {{workflow.name}}"})
        new_cluster = {"cluster": COPY, "create": "true", "like": "backup", "servers": "1", "routers": "1"}
        backup = "{{steps.backup.outputs.parameters.backup}}"
        call("restore", {**new_cluster, "backup": backup, "keep-events-disabled": "true"})
        Step(name="on-copy", template="migrate", arguments={"cluster": COPY})
        Step(name="on-production", template="migrate", arguments={"cluster": CLUSTER})

    # Replace the image and the command with your tool. It must connect to ROUTER: the Secret's host is production.
    Container(
        name="migrate",
        inputs=[Parameter(name="cluster")],
        service_account_name="migrations",
        image=IMAGE,
        command=["python", "-c", MIGRATE],
        env=[
            Env(name="ROUTER", value=ROUTER),
            # Kubernetes expands variables in a value unless its dollar signs are doubled.
            Env(name="SQL", value="{{=replace(workflow.parameters.sql, '$', '$' + '$')}}"),
            *(SecretEnv(name=key, secret_name="{{workflow.parameters.secret}}", secret_key=key) for key in LOGIN),
        ],
        **RESTRICTED,
    )
    Container(
        name="remove-copy",
        service_account_name="tiphys-verifications",
        image=IMAGE,
        command=["python", "-c", REMOVE_COPY],
        args=["{{workflow.namespace}}", COPY],
        **RESTRICTED,
    )

if __name__ == "__main__":
    print(template.to_yaml())
