"""The `router-kill` fault, which kills one Router process and forces its clients to reconnect."""

from steps.cluster.state.topology import Topology
from steps.core.errors import StepError
from steps.drills.faults.evidence import Evidence, FaultTarget, Proof, container_replaced, router_recovered
from steps.drills.faults.fault import Fault, FaultContext
from steps.drills.faults.samples import ROUTER_CONTAINER, PodSample, pod_sample

# The local test platform passes the Router's PID in TIPHYS_MAIN_PID, because /proc there lists other Routers too.
# On Kubernetes, the script finds the Router by name, because it may be PID 1 or a child of an entrypoint script.
_SCRIPT = """pid=$TIPHYS_MAIN_PID
if [ -z "$pid" ]; then
  for folder in /proc/[0-9]*; do
    read -r name < "$folder/comm" && [ "$name" = mysqlrouter ] && pid=${folder#/proc/} && break
  done
fi
[ -n "$pid" ] || { echo "no process mysqlrouter" >&2; exit 1; }
if [ "$pid" = 1 ]; then kill -6 1; else kill -9 "$pid"; fi
"""


class RouterKill(Fault):
    """Simulates a Router crash by killing its process."""

    name = "router-kill"
    event = "a Router was killed"
    impact = "The clients of that Router lose their connections, and must reconnect."
    removes_member = False

    def group_preconditions(self, topology: Topology) -> list[str]:
        """Return no reasons to refuse, because killing a Router affects no group member.

        The safety checks that run for every fault already require ready Routers.
        """
        return []

    def router(self, context: FaultContext) -> PodSample | None:
        """Choose the first ready Router in order of pod name."""
        samples = [pod_sample(0.0, pod, ROUTER_CONTAINER) for pod in context.cluster.routers()]
        return next((sample for sample in sorted(samples, key=lambda sample: sample.pod) if sample.ready), None)

    def target_preconditions(self, target: FaultTarget) -> list[str]:
        return [] if target.router is not None else ["there is no ready Router to kill"]

    def describe(self, target: FaultTarget) -> str:
        assert target.router is not None
        return (
            f"kill mysqlrouter in container {ROUTER_CONTAINER} of {target.router.pod} with kill -9 (SIGABRT if it is "
            "PID 1); the servers and the clients of other Routers are not affected"
        )

    def inject(self, context: FaultContext, target: FaultTarget) -> str | None:
        """Kill the Router from inside its container.

        If the Router is PID 1, the kernel ignores SIGKILL, so the script sends SIGABRT, for which the Router has a
        handler.
        """
        assert target.router is not None
        completed = context.cluster.kube.execute(
            target.router.pod, ROUTER_CONTAINER, ["sh", "-c", _SCRIPT], timeout=10.0
        )
        if completed.exit_code:
            raise StepError(
                f"The kill command in {target.router.pod} failed with exit code {completed.exit_code}: "
                f"{completed.stderr[:300]}"
            )
        return None

    def proof(self, target: FaultTarget, evidence: Evidence) -> Proof | None:
        """Return proof of the fault once the Router's container has restarted or terminated."""
        return container_replaced(target.router, ROUTER_CONTAINER, evidence) if target.router else None

    def has_recovered(self, target: FaultTarget, evidence: Evidence) -> bool:
        """Return whether the Router is ready again in a new container."""
        return router_recovered(target, evidence) is not None
