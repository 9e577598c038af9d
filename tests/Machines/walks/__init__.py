"""The fixed walks. Each module is one, and takes its steps in the order in which it defines them."""

from collections import defaultdict

from terminal import PROGRAMS, on, run, run_soon

STEPS = defaultdict(list)
NEXT_KVSTORE = "next/bin/lib/Kvstore/Kvstore" if (PROGRAMS / "lib").exists() else "next/bin/Kvstore"


def step(function):
    STEPS[function.__module__].append(function)
    return function


def await_voters(count, options="", **patience):
    run_soon(f"Client members list {options} | grep -c ' voter  *yes '", prints=str(count), **patience)


def make_next_release():
    """Leaves programs in next/bin that differ in one file."""
    run(f"mkdir next && cp -a {PROGRAMS} next && echo next >>{NEXT_KVSTORE}")


def is_of_next_release(number, process):
    return on(number, f"cksum </proc/{process}/exe") == run(f"cksum <{NEXT_KVSTORE}").output
