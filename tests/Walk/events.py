"""What happens to machines and folders without the operator's wish."""

import shutil

import invariants
from machines import Violation
from procedures import forget_recordings_on, when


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
    outcome = world.try_tool(type(cluster)(copy, {}, has_bucket=False), "push", "-wait", 5)
    after = invariants.settings_of(world, copy)
    if outcome.code == 0 or after[1] != before[1]:
        raise Violation(f"advice works: an old copy of the folder has changed the machines: {outcome.text}")
