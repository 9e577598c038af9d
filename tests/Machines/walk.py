"""walk.py SEED|NAME STEPS: takes the steps of a walk, and checks the invariants after each. test-walk starts it."""

import importlib
import os
import subprocess
import sys
from collections import Counter
from pathlib import Path

import events  # noqa: F401 (it registers its steps)
import invariants
import procedures
import walks
from machines import Network, Violation
from terminal import PROGRAMS
from world import World

MACHINES = 8

# A step that the walk has not taken yet is so many times as likely. Otherwise a few frequent ones would fill it.
NOVELTY = 30


def take(world, title, step):
    world.announce(title)
    secrets = invariants.secrets_on(world.machines)
    step()
    invariants.check(world, secrets)


def begin(world):
    owner = procedures.found(world, world.random.choice([1, 3]), has_logger=True)
    guest = procedures.found(world, 1, has_logger=False)
    procedures.attach_to(world, guest, owner)


def walk_fixed(world, name):
    module = importlib.import_module(f"walks.{name.replace('-', '_')}")
    for step in walks.STEPS[module.__name__]:
        take(world, step.__name__, lambda step=step: step(world))


def walk_at_random(world, steps, counts):
    take(world, "two clusters with one Logger", lambda: begin(world))
    names = [None] * int(steps) if steps.isdigit() else steps.split(",")
    for number, name in enumerate(names, 1):
        choices = [
            (step, cluster, weight if counts[step] else NOVELTY)
            for step, applies, weight in procedures.STEPS
            for cluster in world.living
            if name in (None, step.__name__) and applies(world, cluster)
        ]
        if not choices:
            raise Violation(f"{name} is no step, or applies to no cluster here")
        ((step, cluster, _),) = world.random.choices(choices, [weight for _, _, weight in choices])
        take(world, f"{number}: {step.__name__} {cluster.name}", lambda step=step, one=cluster: step(world, one))
        counts[step] += 1


def show_counts(counts):
    print("\nhow often each step was taken:")
    for step, _, _ in procedures.STEPS:
        print(f"{counts[step]:4} {step.__name__}")


def show_journals(machines):
    for machine in machines:
        if machine.is_on:
            print(f"\n{machine.name}:\n{machine.run('journalctl -q -n 12 -o cat -u chorus*').stdout}")


def main(seed, steps):
    variables = [name for name in os.environ if name.startswith(("AWS_ACCESS", "AWS_SECRET", "AWS_END", "AWS_REGION"))]
    settings = [f"{name}={os.environ[name]}\n" for name in variables] + ["CHORUS_BUCKET_INSECURE=true\n"]
    Path("bucket.env").touch(mode=0o600)
    Path("bucket.env").write_text("".join(settings))
    network = Network(MACHINES)
    counts = Counter()
    try:
        world = World(seed, network.machines)
        if seed.isdigit():
            walk_at_random(world, steps, counts)
        elif seed == "shell":
            world.start_machines(6)
            print("The key and the address of the bucket chorus are in bucket.env.")
            subprocess.run(["bash"], env={**os.environ, "PATH": f"{PROGRAMS}:{os.environ['PATH']}"}, check=False)
        else:
            walk_fixed(world, seed)
    except Violation as violation:
        show_journals(network.machines)
        print(f"the walk {seed} has failed: {violation}")
        return 1
    finally:
        network.close()
        if counts:
            show_counts(counts)
    print(f"\nthe walk {seed} has passed")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1], sys.argv[2]))
