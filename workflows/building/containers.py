"""Builds Argo's container templates from step commands, and the steps that call them.

This module uses only the step's declaration (:mod:`steps.core.declare`), not its implementation.
"""

import dataclasses
import re
from collections.abc import Mapping, Sequence
from importlib.metadata import version

from hera.workflows import Artifact, Container, NoneArchiveStrategy, Parameter, S3Artifact, Step
from hera.workflows.models import (
    Backoff,
    ConfigMapKeySelector,
    EnvVar,
    EnvVarSource,
    IntOrString,
    ObjectFieldSelector,
    Outputs,
    ResourceRequirements,
    RetryStrategy,
    SecretKeySelector,
    Template,
    ValueFrom,
)
from hera.workflows.models import Parameter as ParameterModel

from steps.backups import encryption, key_policy
from steps.backups.physical.seeding import access
from steps.clients.kube import installation
from steps.clients.s3 import run_folder
from steps.clients.s3 import settings as s3_settings
from steps.core import own_pod, template_version
from steps.core.declare import INPUTS, StepCommand
from steps.core.digests import digest_variable
from steps.core.optional_reports import VARIABLE as OPTIONAL_REPORTS
from steps.core.outputs import OUTPUTS, PLAN, UNCHANGED, digest_output, output_fields
from steps.core.submission import UI_VARIABLE
from steps.orchestration.notify.settings import UI_SETTING
from workflows.building import sizes
from workflows.building.security import CONTAINER, SCRATCH

_VERSION = version("tiphys")
IMAGE = f"registry.invalid/tiphys/step:{_VERSION}"
"""Image of every step, tagged with the package version."""

ARTIFACT_FOLDER = "runs/{{workflow.name}}/{{workflow.uid}}"
"""Folder in the bucket for a run's artifacts. It includes the run's UID, because run names can be reused."""

REPORT_FOLDER = "{{=trimPrefix(trim(trim(inputs.parameters['s3-prefix']), '/') + '/', '/')}}" + ARTIFACT_FOLDER
"""`ARTIFACT_FOLDER` with the ``s3-prefix`` setting prepended.

It can be used only in steps with output artifacts, because other steps do not receive that setting.
"""

RETRYABLE = "asInt(lastRetry.exitCode) in [75, 137, 143, 255] || lastRetry.status == 'Error'"
"""Default retry condition. All steps that use it are idempotent.

Exit code 75 is :class:`steps.core.errors.Temporary`. Codes 137, 143 and 255 mean that the step was killed or its node
was lost. The status Error means that the pod was deleted or that Argo's own containers failed.
"""

ONLY_TEMPORARY = "asInt(lastRetry.exitCode) == 75"
"""Retry condition for steps that must not restart after losing their pod, such as the step that injects a fault."""

PART_OF = {"app.kubernetes.io/part-of": "tiphys"}
POD_NAME = {"app.kubernetes.io/name": "tiphys-step"}
"""A label that common admission policies require. It is set where the value `commonLabels` can replace it."""
"""Label that is set on every template and step pod. The tiphys-steps NetworkPolicy uses it to select pods."""

_SAFE_TO_EVICT = "cluster-autoscaler.kubernetes.io/safe-to-evict"

PROTECTED = {_SAFE_TO_EVICT: "false", "karpenter.sh/do-not-disrupt": "true"}
"""Annotations that keep autoscalers from evicting a step's pod."""

# The cluster autoscaler does not evict a pod with an emptyDir volume unless it is annotated as `safe-to-evict`.
_EVICTABLE = {_SAFE_TO_EVICT: "true"}

_VARIABLES = {"namespace": "namespace", "workflow": "name"}

_TAG = re.compile(r"\{\{(.*?)\}\}")
_WITHOUT_DOLLARS = {f"workflow.{each}" for each in ("name", "namespace", "uid", "status", "duration")}


def verbatim(text: str) -> str:
    """Rewrite the Argo tags in a container's argument or variable, so that their values reach the process unchanged.

    The kubelet replaces ``$(NAME)`` with an environment variable, which may hold a key, and ``$$`` with ``$``. Argo
    must therefore double each ``$`` that it substitutes. Apply this function only once to a text.
    """
    return _TAG.sub(_doubling_dollars, text)


def _doubling_dollars(tag: re.Match[str]) -> str:
    content = tag[1].strip()
    if content in _WITHOUT_DOLLARS:
        return tag[0]
    if content.startswith("="):
        value = f"string({content[1:]})"
    else:
        # Without `string`, a variable that Argo does not know yet is an error, which leaves the tag for a later pass.
        scope, _, key = content.rpartition(".")
        value = f"{scope}['{key}']" if scope else key
    # The two signs are apart, because Flux's variable substitution would reduce `$$` in a manifest to `$`.
    return f"{{{{=replace({value}, '$', '$' + '$')}}}}"


def container(
    command: StepCommand,
    *,
    retry_when: str | None = RETRYABLE,
    timeout: str | None = None,
    s3: bool = False,
    s3_needed: bool = True,
    backup_key: bool = False,
    size: ResourceRequirements = sizes.STEP,
    image: str = IMAGE,
    program: Sequence[str] = (),
    evictable: bool = False,
    optional_reports: bool = False,
    reads: Sequence[str] = (),
) -> Container:
    """Return a step's container template, with inputs, arguments and outputs taken from the command.

    Args:
        retry_when: Expression under which Argo retries, up to three times. With None, a step that has started is not
            retried. `runbook` adds the retry of a pod that never ran, in either case.
        timeout: Argo duration such as "30m", or None for no limit.
        s3: Whether to pass the S3 settings and credentials.
        s3_needed: Whether S3 is required. If false, the pod also starts without the Secret.
        backup_key: Whether to pass the backup encryption key, if one is configured.
        size: Resource requests and limits.
        image: Image that contains the step.
        program: Command line that starts a custom step. The default is `step NAME`, which runs a built-in step.
        evictable: Whether Karpenter and the cluster autoscaler may evict the pod to remove its node. Set it for a step
            that never ends or that runs every few minutes.
        optional_reports: Whether the step leaves out its artifacts if the bucket cannot store them. This needs `s3`.
        reads: Artifacts of earlier steps that the step reads from the bucket by itself. It receives their digests.
    """
    name = str(command.name)
    arguments = [f"--{p.name}={{{{inputs.parameters.{p.name}}}}}" for p in command.parameters]
    arguments += [f"--{option}={{{{workflow.{_VARIABLES[option]}}}}}" for option in command.internal]
    environment = [
        EnvVar(name="TIPHYS_WORKFLOW", value="{{workflow.name}}"),
        EnvVar(name=template_version.VARIABLE, value=_VERSION),
        *(_metadata_variable(variable, field) for field, variable in own_pod.VARIABLES.items()),
    ]
    if s3:
        environment += [
            _variable(each.name, each.origin, each.key, needed=each.needed and s3_needed)
            for each in s3_settings.VARIABLES
        ]
        environment.append(_variable(installation.VARIABLE, s3_settings.CONFIG_MAP, installation.SETTING))
    if s3 or backup_key:
        environment += [_variable(name, *source) for name, source in key_policy.SOURCES.items()]
    if any(artifact.name == "report-html" for artifact in _output_artifacts(command)):
        environment.append(_variable(UI_VARIABLE, s3_settings.CONFIG_MAP, UI_SETTING))
    if optional_reports:
        environment.append(EnvVar(name=OPTIONAL_REPORTS, value="true"))
    if backup_key:
        environment += [_variable(name, key_policy.SECRET, key) for name, key in encryption.VARIABLES.items()]
        environment.append(EnvVar(name=encryption.PASSED_VARIABLE, value="true"))
        environment.append(_variable(access.VARIABLE, s3_settings.CONFIG_MAP, access.SETTING))
    for file in (*command.input_files, *reads):
        environment.append(EnvVar(name=digest_variable(file), value=verbatim(internal_value(digest_output(file)))))
    retry = None
    if retry_when is not None:
        backoff = Backoff(duration="2s", factor=IntOrString(root="2"))
        retry = RetryStrategy(limit=IntOrString(root="3"), expression=retry_when, backoff=backoff)
    return Container(
        name=name,
        labels=dict(PART_OF),
        annotations=(_EVICTABLE if evictable else PROTECTED) | sizes.annotation_of(size),
        image=image,
        command=[verbatim(each) for each in program] or ["step", name],
        args=[verbatim(each) for each in arguments],
        env=environment,
        timeout=timeout,
        retry_strategy=retry,
        inputs=[
            *(Parameter(name=p.name) for p in command.parameters),
            *([prefix_input()] if _output_artifacts(command) else []),
            *(Artifact(name=artifact_name(file), path=f"{INPUTS}/{file}") for file in command.input_files),
        ],
        outputs=[*_output_parameters(command), *_output_artifacts(command)],
        security_context=CONTAINER,
        resources=size,
        volume_mounts=[SCRATCH],
    )


def prefix_input() -> Parameter:
    """Return the `s3-prefix` input parameter, which a template needs in order to use `REPORT_FOLDER`.

    The value comes from a ConfigMap. Argo uses the default if the key is absent, or if the ConfigMap lacks the label
    ``workflows.argoproj.io/configmap-type: Parameter`` (`substituteAndGetConfigMapValue` in workflow/common/util.go).
    """
    selector = ConfigMapKeySelector(name=s3_settings.CONFIG_MAP, key="s3-prefix")
    return Parameter(name="s3-prefix", value_from=ValueFrom(config_map_key_ref=selector, default=""))


def with_artifact_folder(step: Container) -> Container:
    """Pass the run's artifact folder in the bucket to a step, as an environment variable."""
    assert isinstance(step.env, list) and isinstance(step.inputs, list)
    if prefix_input() not in step.inputs:
        step.inputs.append(prefix_input())
    step.env.append(EnvVar(name=run_folder.VARIABLE, value=verbatim(REPORT_FOLDER)))
    return step


def _variable(name: str, origin: str, key: str, *, needed: bool = False) -> EnvVar:
    """Return an environment variable from a ConfigMap or Secret key. The key is optional unless `needed` is true."""
    optional = None if needed else True
    if origin in (s3_settings.CONFIG_MAP, key_policy.KEY_RECORD):
        selector = ConfigMapKeySelector(name=origin, key=key, optional=optional)
        return EnvVar(name=name, value_from=EnvVarSource(config_map_key_ref=selector))
    secret = SecretKeySelector(name=origin, key=key, optional=optional)
    return EnvVar(name=name, value_from=EnvVarSource(secret_key_ref=secret))


def _metadata_variable(name: str, field: str) -> EnvVar:
    """Return an environment variable with a field of the pod's metadata."""
    selector = ObjectFieldSelector(field_path=f"metadata.{field}")
    return EnvVar(name=name, value_from=EnvVarSource(field_ref=selector))


def artifact_name(file: str) -> str:
    """Return the artifact name for a file, which is the file name with dots replaced by hyphens."""
    return file.replace(".", "-")


def _output_fields(command: StepCommand) -> list[dataclasses.Field[object]]:
    return output_fields(command.outputs) if command.outputs else []


def _output_parameters(command: StepCommand) -> list[Parameter]:
    parameters = []
    for field in _output_fields(command):
        if field.metadata.get("is_input"):
            name = digest_output(field.metadata["file"])
            parameters.append(
                Parameter(name=name, global_name=name, value_from=ValueFrom(path=f"{OUTPUTS}/{name}", default=""))
            )
        if "file" in field.metadata:
            continue
        name = field.name.replace("_", "-")
        parameters.append(
            Parameter(
                name=name,
                description=field.metadata.get("help"),
                global_name=name if field.metadata.get("global") else None,
                value_from=ValueFrom(path=f"{OUTPUTS}/{name}", default=""),
            )
        )
    if command.role:
        written = ValueFrom(path=f"{OUTPUTS}/{UNCHANGED}", default="false")
        parameters.append(Parameter(name=UNCHANGED, global_name=UNCHANGED, value_from=written))
    if command.role == "change":
        parameters.append(Parameter(name=PLAN, value_from=ValueFrom(path=f"{OUTPUTS}/{PLAN}", default="")))
    return parameters


def _output_artifacts(command: StepCommand) -> list[S3Artifact]:
    files = [field.metadata["file"] for field in _output_fields(command) if "file" in field.metadata]
    return [
        S3Artifact(
            name=artifact_name(file),
            path=f"{OUTPUTS}/{file}",
            key=f"{REPORT_FOLDER}/{file}",
            archive=NoneArchiveStrategy(),
            optional=True,
        )
        for file in files
    ]


def call(
    command: StepCommand,
    template: Container,
    *,
    name: str | None = None,
    when: str | None = None,
    artifacts: Mapping[str, str] | None = None,
    values: Mapping[str, str] | None = None,
) -> Step:
    """Add a step to the open Steps template. Its options default to the workflow parameters of the same names.

    Args:
        template: The command's container template.
        name: Step name. Defaults to the command's name.
        when: Argo `when` condition.
        artifacts: Source of each input artifact, by file name, such as
            ``{{steps.measure.outputs.artifacts.measurement-json}}``.
        values: Option values to use instead of workflow parameters.
    """
    own_values = values or {}
    arguments: list[Parameter | Artifact] = [
        Parameter(name=p.name, value=own_values.get(p.name, f"{{{{workflow.parameters.{p.name}}}}}"))
        for p in command.parameters
    ]
    arguments += [Artifact(name=artifact_name(file), from_=source) for file, source in (artifacts or {}).items()]
    return Step(name=name or str(command.name), template=template.name, arguments=arguments, when=when)


def output_of(command: StepCommand, name: str) -> str:
    """Return the Argo variable for an output parameter of the step that `call` added for `command`."""
    return f"{{{{steps.{command.name}.outputs.parameters.{name}}}}}"


def internal_output(name: str) -> ParameterModel:
    """Return the declaration of a global output that only the run's own steps read."""
    return ParameterModel(name=name, global_name=name, value_from=ValueFrom(path=f"{OUTPUTS}/{name}", default=""))


def internal_value(name: str) -> str:
    """Return the tag for an internal output, which is `false` until a step has written it.

    The tag contains no quotes, so that it is still a valid string in a condition if Argo leaves it unresolved.
    """
    return f"{{{{=workflow.outputs?.parameters?.{name} ?? false}}}}"


def has_target(template: Template) -> bool:
    """Return whether a template runs a step that has the options `--namespace` and `--cluster`."""
    options = {argument.partition("=")[0] for argument in (template.container and template.container.args) or []}
    return {"--namespace", "--cluster"} <= options


def add_output(template: Template, output: ParameterModel) -> None:
    template.outputs = template.outputs or Outputs()
    template.outputs.parameters = [*(template.outputs.parameters or []), output]


def add_variables(template: Template, variables: Mapping[str, str]) -> None:
    """Add environment variables to a container template."""
    assert template.container
    added = [EnvVar(name=name, value=verbatim(value)) for name, value in variables.items()]
    template.container.env = [*(template.container.env or []), *added]
