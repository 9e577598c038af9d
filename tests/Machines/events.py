"""What happens to machines and folders without the operator's wish."""

import re
import shutil
from pathlib import Path

import invariants
import procedures
from machines import PATIENCE_SECONDS, Violation, without_ssh
from procedures import forget_recordings_on, when
from world import Cluster


def off_machines(world, cluster):
    return [machine for machine in cluster.machines if not machine.is_on]


@when(lambda world, cluster: not any(off_machines(world, other) for other in world.living), 2)
def cut_power(world, cluster):
    machine = world.random.choice(cluster.machines)
    world.say(f"# {machine.name} loses its power")
    machine.cut_power()


@when(off_machines, 4)
def restore_power(world, cluster):
    for machine in off_machines(world, cluster):
        world.say(f"# {machine.name} returns")
        machine.start()


@when(lambda world, cluster: cluster.is_whole)
def reboot(world, cluster):
    machine = world.random.choice(cluster.machines)
    world.say(f"# {machine.name} reboots")
    machine.cut_power()
    machine.start()


@when(lambda world, cluster: cluster is world.living[0] and world.leftovers)
def erase_former_machine(world, _):
    machine = world.random.choice(world.leftovers)
    world.say(f"# {machine.name} is erased")
    machine.erase()
    machine.start()
    forget_recordings_on(world, machine)
    world.leftovers.remove(machine)


@when(lambda world, cluster: cluster.is_whole and cluster.is_pushed and not cluster.copies)
def copy_folder(world, cluster):
    copy = world.new_name("copy")
    world.say(f"cp -a {cluster.name} {copy}")
    shutil.copytree(cluster.name, copy)
    cluster.copies.append(copy)


def revisions_in(folder):
    with open(f"{folder}/keys/revisions") as revisions:
        return revisions.read()


def has_old_copy(world, cluster):
    is_current = cluster.is_whole and cluster.is_pushed
    return is_current and cluster.copies and revisions_in(cluster.copies[0]) != revisions_in(cluster.name)


@when(has_old_copy, 3)
def use_old_copy(world, cluster):
    copy = cluster.copies.pop()
    before = invariants.settings_of(world, copy)
    outcome = world.try_tool(Cluster(copy, {}, has_bucket=False), "push", "-wait", 5)
    after = invariants.settings_of(world, copy)
    if outcome.code == 0 or after[1] != before[1]:
        raise Violation(f"advice works: an old copy of the folder has changed the machines: {outcome.text}")


def can_fork(world, cluster):
    return cluster.is_whole and cluster.is_pushed and len(cluster.machines) > 1 and cluster.recording is None


@when(can_fork)
def fork_folder(world, cluster):
    """Two copies of the folder each reach other machines. The one with the revocation has the shorter history."""
    procedures.admit(world, cluster)
    caller = cluster.callers.pop()
    other = Cluster(world.new_name("copy"), {}, has_bucket=False)
    world.say(f"cp -a {cluster.name} {other.name}")
    shutil.copytree(cluster.name, other.name)
    apart, *rest = world.random.sample(cluster.machines, len(cluster.machines))
    world.client("access", "revoke", caller, *cluster.keyring)
    world.say(f"# ssh does not reach {apart.name}")
    with without_ssh([apart]):
        world.try_tool(cluster, "push", "-wait", 5)
    world.say(f"# ssh reaches only {apart.name}")
    with without_ssh(rest):
        for _ in range(2):
            world.try_tool(other, "admit", world.new_name("caller"), "-role", "reader", "-wait", 5)
    procedures.collect(world, cluster)
    cluster.revoked.append(procedures.token_of(caller))


@when(lambda world, cluster: cluster.is_whole and cluster.is_pushed and cluster.is_reachable)
def use_wrong_clock(world, cluster):
    """The command may refuse or succeed, but the application must go on working."""
    world.try_at_wrong_time(cluster, world.random.choice(["+3d", "+400d", "-3d"]), "push", "-renew", "-wait", 20)


def cluster_ids_in(cluster):
    return re.findall(r"^cluster_id=.*", Path(cluster.name, "plan").read_text(), re.MULTILINE)


@when(lambda world, cluster: len(cluster.nodes) == 1 and procedures.can_restore(world, cluster))
def erase_only_voter(world, cluster):
    """It founds a second cluster, which a mere look must not take for the plan's. Then the operator restores."""

    def erase():
        (node,) = cluster.nodes
        world.tool(cluster, "list")
        known = cluster_ids_in(cluster)
        erase_data = f"rm -rf /var/lib/chorus/{node} /var/lib/chorus-founded"
        unit = f"chorus@{node}"
        world.ssh(cluster.servers[node], f"systemctl stop {unit} && {erase_data} && systemctl start --no-block {unit}")
        # A node that is not the only founder, such as one that has been moved, waits to join instead.
        command = world.ssh(cluster.servers[node], f"systemctl show --property=ExecStart {unit}").output
        if " -join " not in command or re.findall(r" -peer (\S+?)=", command) == [node]:
            world.client("wait", "-voters", 1, "-time", PATIENCE_SECONDS, *cluster.keyring)
        world.try_tool(cluster, "list")
        if not known or cluster_ids_in(cluster) != known:
            raise Violation(f"success is true: list has changed {known} in the plan to {cluster_ids_in(cluster)}")

    procedures.restore(world, cluster, mishap=erase)
