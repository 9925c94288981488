"""Finds proof of an outage: every targeted server exited, and the group lost quorum."""

from __future__ import annotations

from steps.drills.faults.evidence import Evidence, Proof, Target, process_replaced, quorum_loss, unresponsive_since


def outage_proof(target: Target, evidence: Evidence) -> Proof | None:
    """Return proof that an outage took effect, or None if there is none yet."""
    quorum_proof = quorum_loss(target, evidence)
    process_proofs = [process_replaced(member, evidence) for member in target.all_targets]
    proofs = [proof for proof in process_proofs if proof is not None]
    if quorum_proof is None or len(proofs) < len(process_proofs):
        return None
    unresponsive_times = [
        since for member in target.all_targets if (since := unresponsive_since(member, evidence)) is not None
    ]
    at = min([*unresponsive_times, *(proof.at for proof in proofs), quorum_proof.at])
    seen_at = max([quorum_proof.at, *(proof.seen_at for proof in proofs)])
    return Proof(at, seen_at, "; ".join([*(proof.text for proof in proofs), quorum_proof.text]))
