"""The plan of an upgrade, with its obstacles and rollback options, formatted for dry runs and errors."""

from collections.abc import Mapping
from dataclasses import dataclass

from steps.clients.mysql.version import Version
from steps.cluster.model.version_path import Back, Path, UpgradeFinding
from steps.cluster.operations.restarts.restart_plan import outage_notice, restart_scope
from steps.core.text import DRY_RUN, DRY_RUN_REFUSED, numbered, wrapped


@dataclass(frozen=True)
class UpgradePlan:
    """The upgrade plan for one cluster.

    Attributes:
        versions: The version that each server reports, by pod name.
        images: The image tag of each server, by pod name.
        order: Server pods to replace, in order. If the primary is among them, it is last.
        routers_behind: Pod name and version of each Router that is not at the target version.
        old: The version to roll back to.
        router_version: The target of the Routers, if it is not that of the servers.
        backup: Description of the newest backup, or of why there is no suitable one.
        make_backup: Whether a backup is created first.
        updates_paused: Whether an earlier run left the StatefulSet with the update strategy OnDelete.
    """

    cluster: str
    path: Path
    versions: Mapping[str, Version]
    images: Mapping[str, str]
    order: tuple[str, ...]
    primary: str
    routers: int
    routers_behind: tuple[str, ...]
    old: str
    router_version: str = ""
    backup: str = ""
    make_backup: bool = False
    findings: tuple[UpgradeFinding, ...] = ()
    refusals: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    updates_paused: bool = False
    rehearsal: str = ""
    """A digest of the definitions that a scratch server has tried."""

    @property
    def is_done(self) -> bool:
        """Whether every server, Router and image is already at the target version and nothing is left to do."""
        return not (self.order or self.routers_behind or self.refusals or self.updates_paused)

    @property
    def needs_election(self) -> bool:
        """Whether the primary's pod is deleted without a switchover, which MySQL refuses across series."""
        return self.primary in self.order and len(self.images) > 1 and self.path.back is Back.COPY

    def now(self) -> str:
        """Describe the running versions on one line."""
        versions = ", ".join(sorted({str(version) for version in self.versions.values()}))
        tags = ", ".join(sorted(set(self.images.values())))
        return f"servers run {versions}" + (f" (image tags: {tags})" if tags != versions else "")

    def steps(self) -> list[str]:
        """Return a description of each action of the upgrade, in order."""
        target = self.path.target
        lines = [f"create a backup first: {self.backup}"] if self.make_backup else []
        lines += [
            (
                f"set the StatefulSet's update strategy to OnDelete, and change spec.version {self.old} -> {target} so "
                "that the operator updates the images"
            ),
        ]
        if self.routers:
            router = self.router_version or target
            lines.append(f"wait until {self.routers} of {self.routers} Routers run {router} and are ready")
        for pod in self.order:
            if len(self.images) == 1:
                lines.append(outage_notice(pod))
            elif pod == self.primary and self.needs_election:
                lines.append(
                    f"let the group elect a primary when {pod} stops, because MySQL refuses a switch to a newer member"
                )
            elif pod == self.primary and len(self.order) > 1:
                lines.append(f"switch the primary from {pod} to the best secondary")
            elif pod == self.primary:
                lines.append(f"switch the primary away from {pod}")
            lines.append(f"evict {pod}, and wait until it has caught up and reports @@version {target}")
        lines.append(f"verify every member's @@version ({target}), every Router, the group and the writes")
        lines.append("restore the StatefulSet's update strategy")
        return lines

    def scope(self) -> list[str]:
        """Return what an approval covers. A backup is left out, because it no longer appears in the last plan."""
        accepted = [f"accept the finding {finding.name}" for finding in self.findings if finding.stops]
        version = f"change the version from {self.old} to {self.path.target}"
        return [version, *accepted, *restart_scope(self.order, len(self.images))]

    def way_back(self) -> list[str]:
        """Describe the available rollback options."""
        target = self.path.target
        ways = [
            (
                f"a failed run rolls back automatically if possible: it sets spec.version {target} -> {self.old}, "
                "deletes pods that did not start, and replaces upgraded members one at a time"
            )
        ]
        if self.path.back is Back.COPY and len(self.images) == 1:
            ways.append(f"once the only server has run {target}: restore the backup into a new cluster of {self.old}")
        elif self.path.back is Back.COPY:
            ways.append(
                f"an automatic rollback is possible only until the first server has run {target}, because {self.old} "
                "does not start on data files of another series. After that, either run the upgrade again to resume "
                "it, or roll back manually while an old member is still the primary. To do so, set spec.version "
                "back. For each upgraded member, run rebuild-member, so that it copies the data of "
                f"an old member. Finally, run upgrade-cluster with version={self.old} to restore the StatefulSet's "
                "update strategy"
            )
            ways.append("after the last member is upgraded: restore the backup into a new cluster of the old version")
        else:
            ways.append(
                f"after a successful run: run upgrade-cluster with version={self.old} (both versions are in the same "
                "LTS series)"
            )
        return ways

    def describe(self, *, dry_run: bool) -> str:
        """Format the whole plan for a terminal."""
        path = self.path
        head = f"{self.cluster}: {path.current} -> {path.target}; {self.now()}"
        lines = wrapped(head)
        if self.refusals:
            lines += [DRY_RUN_REFUSED if dry_run else "The upgrade is refused:"]
            lines += numbered(self.refusals)
            if path.refused:  # There are no steps to list if the upgrade path is unsupported.
                return "\n".join(lines)
        elif self.is_done:
            lines.append("Nothing to do: every server, Router and image is already at that version.")
        if not self.is_done:
            verb = "Once that is fixed, it" if self.refusals else f"{DRY_RUN} This" if dry_run else "It"
            lines += [f"{verb} would:" if dry_run or self.refusals else f"{verb} will:", *numbered(self.steps())]
        notes = [*self.path.notes, *(str(finding) for finding in self.findings if not finding.stops), *self.warnings]
        if self.backup and not self.make_backup and self.backup not in self.refusals:
            notes.insert(0, f"backup: {self.backup}")
        if notes:
            lines += ["Notes:", *numbered(notes)]
        if not self.is_done:
            lines += ["Rollback:", *numbered(self.way_back())]
        return "\n".join(lines)
