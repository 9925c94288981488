"""The keys of labels and annotations that both specs and policies use."""

DRILLS_LABEL, ENVIRONMENT_LABEL = "tiphys.dev/drills", "tiphys.dev/environment"
BACKUPS_LABEL = "tiphys.dev/backups"
"""If this label is "on", backups of the cluster are created, verified and pruned on schedule."""
BINLOGS_LABEL = "tiphys.dev/binlogs"
"""If this label is "on", every transaction is archived for point-in-time recovery."""
GAME_DAY_LABEL = "tiphys.dev/game-day"

ZONE_LABEL = "topology.kubernetes.io/zone"

SCRATCH_LABEL = "tiphys.dev/scratch"
"""Label of a temporary cluster. Its value is the name of the workflow that created the cluster and will delete it."""

CREATED_BY_ANNOTATION = "tiphys.dev/created-by"
"""Annotation that names the workflow whose restore step created the cluster.

If deploy-cluster runs later in the same workflow, it treats the existing cluster as new.
"""

MASKED_ANNOTATION = "tiphys.dev/masked"
"""Annotation that names the ConfigMap with whose rules the cluster's data was masked."""

PRODUCTION_ROWS_ANNOTATION = "tiphys.dev/production-rows"
"""Annotation that names the production cluster, or its copy, whose unmasked rows were restored into this one."""

INTERNAL_LABEL = "tiphys.dev/internal"
"""Label that hides a template from users and from external callers."""

CHECK_LABEL = "tiphys.dev/check"
"""Label of a pod or a run that only checks an installation. Such a run is expected to fail."""

ACTIVATED = "tiphys.dev/activated"
"""Annotation of a CronWorkflow. Any change of it makes Argo read the CronWorkflow again."""

TRIGGER_LABEL = "tiphys.dev/trigger"
"""Label of a run that names what has started it."""
