"""Acts as a person on call who always does the first thing that Tiphys advises."""

import json
import shlex

from steps.clients.mysql.connection import query

MAX_RUNS = 5


def end_incident(site, start="check-cluster"):
    """Follow the advice until there is none, and check the result. Return the runs and the entries followed."""
    platform, followed = site.platform, []
    with site.writing():
        runs = [platform.run(start, cluster=site.name)]
        while entries := runs[-1].next:
            print(runs[-1].name, runs[-1].phase, json.dumps(entries[0]), flush=True)
            assert len(runs) < MAX_RUNS, platform.logs(runs[-1])[-3000:]
            losses = [entry["risk"] == "data-loss" for entry in entries]
            assert losses == sorted(losses) and all(entry["reason"] for entry in entries)
            followed.append(entry := entries[0])
            runs.append(platform.follow(entry) if "runbook" in entry else act_by_hand(site, entry))
            if not runs[-1].name.startswith("check-cluster"):
                misses_a_server = "previous passwords may still work" in " ".join(
                    runs[-1].outputs.get("summary", "").split()
                )
                has_ended_well = runs[-1].phase == "Succeeded" or misses_a_server
                assert has_ended_well or entry["runbook"] == start, platform.logs(runs[-1])[-3000:]
                site.paused.close()
    assert runs[-1].phase == "Succeeded"
    assert site.topology().is_whole, "there is no more advice, but a member is missing"
    site.write()
    site.synchronize()
    first, *others = (dict(site.sql(pod, "TABLE app.orders")) for pod in site.pods)
    assert all(rows == first for rows in others)
    lost = site.acknowledged - first.keys()
    # A rebuild announces only the loss of rows that the group does not have.
    assert not lost or any("Could be lost" in entry["reason"] for entry in followed), lost
    site.acknowledged -= lost
    return runs, followed


def act_by_hand(site, entry):
    """Do what the case supplies for a manual entry, run the entry's commands, and return the resulting run."""
    text, *commands = entry["manual"].splitlines()
    supplied = [action for words, action in site.by_hand.items() if words in text]
    assert supplied or text.startswith("Wait"), f"the case did not expect: {entry}"
    for words in map(shlex.split, commands):
        if words[:4] == ["kubectl", "delete", "pod", "-l"]:
            assert words[5:] == ["-n", site.kube.namespace]
            for pod in site.kube.all("pods", words[4]):
                site.kube.delete("pods", pod["metadata"]["name"])
        elif words[:3] == ["kubectl", "delete", "pod"]:
            assert words[4:] == ["-n", site.kube.namespace]
            site.kube.delete("pods", words[3])
        if words[:2] == ["kubectl", "exec"]:
            # The local platform's containers have no client.
            assert words[3:-1] == ["-n", site.kube.namespace, "-c", "mysql", "--", "mysql", "-u", "localroot", "-e"]
            site.wait_until_responding(words[2])
            with site.session(words[2]) as connection:
                for statement in words[-1].split("; "):
                    query(connection, statement)
    for action in supplied or [site.wait_for_operator]:
        action()
    if commands and commands[-1].startswith("tiphys submit "):
        return site.platform.run_command(commands[-1])
    return site.platform.run("check-cluster", cluster=site.name)
