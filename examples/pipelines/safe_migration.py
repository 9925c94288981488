"""Keeps a backup, rehearses a migration on it, and only after a PASS runs it on production.

`python safe_migration.py` prints the WorkflowTemplate. safe-migration.yaml is the same in YAML.
"""

from hera.workflows import Container, Env, Parameter, Resources, SecretEnv, Step, Steps, WorkflowTemplate
from hera.workflows.models import Capabilities, PodSecurityContext, SeccompProfile, SecurityContext, TemplateRef

IMAGE = "registry.invalid/tiphys/step:0.11.0"
CLUSTER = "{{workflow.parameters.cluster}}"
REHEARSED = ("cluster", "sql", "database", "max-write-downtime-seconds")
ROUTER = "$({{=upper(replace(workflow.parameters.cluster, '-', '_'))}}_SERVICE_HOST)"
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
    # While a statement waits for a table's lock, every later query on that table waits behind it.
    cursor.execute("SET SESSION lock_wait_timeout = 2, innodb_lock_wait_timeout = 2")
    cursor.execute(environ["SQL"])
    while cursor.nextset():  # A later statement's error is raised only when its result is read.
        pass
"""


def call(runbook: str, arguments: dict[str, str]) -> Step:
    return Step(name=runbook, template_ref=TemplateRef(name=runbook, template="call"), arguments=arguments)


with WorkflowTemplate(
    name="safe-migration",
    entrypoint="main",
    arguments=[
        Parameter(name="cluster"),
        Parameter(name="secret"),
        Parameter(name="sql"),
        Parameter(name="database", value=""),
        Parameter(name="max-write-downtime-seconds", value="2"),
    ],
) as template:
    with Steps(name="main"):
        call("backup", {"cluster": CLUSTER, "keep-days": "30", "note": "before {{workflow.name}}"})
        passed = {name: f"{{{{workflow.parameters.{name}}}}}" for name in REHEARSED}
        call("rehearse-migration", {**passed, "backup": "{{steps.backup.outputs.parameters.backup}}"})
        Step(name="on-production", template="migrate")

    Container(
        name="migrate",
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

if __name__ == "__main__":
    print(template.to_yaml())
