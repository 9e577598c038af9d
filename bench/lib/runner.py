"""What the commands of bench/ share: their arguments, repeats of variants in turn, and tables as Markdown."""
import argparse
import json
import os
import re
import signal
import statistics
import sys
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import ExitStack
from typing import Any, TypeVar

from lib import replicas

Options = argparse.Namespace
Result = dict[str, Any]
Variant = TypeVar("Variant")
# Flags that mean the same in every command that has them.
FLAGS: dict[str, tuple[type, str]] = {
    "c": (int, "callers"),
    "size": (int, "bytes of a value"),
    "reps": (int, "repeats"),
    "dur": (float, "seconds of each measurement"),
    "warm": (float, "seconds of warm-up"),
    "old": (str, "the folder bin/ of another build, to measure beside this one"),
    "out": (str, "file that gets the raw results, as lines of JSON"),
}


def parser(description: str | None, **defaults: object) -> argparse.ArgumentParser:
    """A parser with those of FLAGS that get a default here."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the servers are stopped
    found = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name, default in defaults.items():
        kind, text = FLAGS[name]
        found.add_argument(f"--{name}", dest="raw_file" if name == "out" else name, type=kind, default=default,
                           help=text + (f" (default {default})" if default else ""))
    return found


def add_page_flags(flags: argparse.ArgumentParser, out: str | None) -> None:
    """For the commands that keep their results in a folder, and write a page from them."""
    flags.add_argument("--runs", help="folder of the run (default: below runs/)")
    flags.add_argument("--out", default=out, help="folder of the page (default: below docs/)")
    flags.add_argument("--page", action="store_true", help="measure nothing, only write the page")
    flags.add_argument("--plan", action="store_true", help="show how long it takes")


def print_plan(seconds: Mapping[str, float]) -> None:
    for name, time in {**seconds, "all": sum(seconds.values())}.items():
        print(f"{name:12} {time / 60:5.1f} min")


def names(known: Collection[str]) -> Callable[[str], list[str]]:
    """The type of an argument that lists some known names, separated by commas."""
    def parse(text: str) -> list[str]:
        if unknown := [name for name in text.split(",") if name not in known]:
            raise argparse.ArgumentTypeError(f"unknown name {unknown[0]}; known: {', '.join(known)}")
        return list(dict.fromkeys(text.split(",")))
    return parse


def numbers(text: str) -> list[int]:
    return [int(number) for number in text.split(",") if number]


def choose_parts(flags: argparse.ArgumentParser, parts: Collection[str], as_flags: bool = False) -> Options:
    """Parses the arguments, which may name parts as words or as flags. `parts` of the result has them, or none."""
    if as_flags:
        for name in parts:
            flags.add_argument(f"--{name}", action="store_true")
    else:
        flags.add_argument("parts", nargs="*", type=names(parts), help=f"{', '.join(parts)} (default: all)")
    options = flags.parse_args()
    options.parts = ([name for name in parts if getattr(options, name)] if as_flags
                     else [name for some in options.parts for name in some])
    return options


def run_parts(options: Options, parts: Mapping[str, Callable[[Options], None]]) -> None:
    """Builds the programs, and runs the chosen parts, or all."""
    replicas.build()
    for name in options.parts or parts:
        parts[name](options)


def versions(old: str | None) -> dict[str, str]:
    """The folders of programs to measure, by name: this version, and the one that --old names."""
    if old and not os.path.exists(os.path.join(old, "Kvstore")):
        raise SystemExit(f"--old: {old} has no Kvstore; name the bin folder of another build")
    return {"this version": replicas.BIN, **({"old version": os.path.abspath(old)} if old else {})}


def side_by_side(stack: ExitStack, old: str | None, voters: int = 3) -> dict[str, replicas.Replicas]:
    """A running cluster of each version."""
    return {name: stack.enter_context(replicas.Replicas("version", voters, number=number, programs=programs)).start()
            for number, (name, programs) in enumerate(versions(old).items())}


def in_turn(variants: Iterable[Variant], repeat: int) -> list[Variant]:
    """The order of a repeat: each begins with another variant, so that drift favours none."""
    order = list(variants)
    return order[repeat % len(order):] + order[:repeat % len(order)]


class Results(list[Result]):
    """What one variant gave in each repeat."""

    def median(self, field: str) -> float:
        return float(statistics.median(result[field] for result in self))

    def spread(self, field: str, digits: int = 0, scale: float = 1) -> str:
        return spread((result[field] for result in self), digits, scale)

    def renamed(self, titles: Mapping[str, str]) -> "Results":
        """Only some fields, each under its title."""
        return Results({title: result[field] for field, title in titles.items()} for result in self)

    def ratio(self, base: "Results", field: str, digits: int = 2) -> str:
        """To another variant, within each repeat."""
        return spread((own[field] / other[field] for own, other in zip(self, base) if other[field]), digits)


def repeat(options: Options, variants: Collection[Variant], measure: Callable[[Variant], Result]) -> dict[Variant, Results]:
    """Measures all variants in turn, --reps times."""
    found = {variant: Results() for variant in variants}
    for number in range(options.reps):
        for variant in in_turn(found, number):
            found[variant].append(note(options, {"variant": variant, "rep": number, **measure(variant)}))
    return found


def note(options: Options, result: Result) -> Result:
    """Shows a raw result as progress, and appends it to the file of --out."""
    print(json.dumps(result), file=sys.stderr, flush=True)
    if path := getattr(options, "raw_file", None):
        with open(path, "a") as file:
            print(json.dumps(result), file=file)
    return result


def spread(values: Iterable[float], digits: int = 0, scale: float = 1) -> str:
    """Median [min–max]; only the median where there is one value, or all are alike."""
    scaled = [value * scale for value in values]
    if not scaled:
        return "—"
    low, middle, high = (f"{value:,.{digits}f}" for value in (min(scaled), statistics.median(scaled), max(scaled)))
    return middle if low == high else f"{middle} [{low}–{high}]"


def table(head: Sequence[str], rows: Iterable[Iterable[object]]) -> str:
    """A heading that ends with a colon marks a column of numbers."""
    def line(cells: Iterable[object]) -> str:
        return "| " + " | ".join(" ".join(str(cell).split()).replace("|", "\\|") for cell in cells) + " |"
    rule = "|".join("--:" if name.endswith(":") else "---" for name in head)
    return "\n".join([line(name.rstrip(":") for name in head), f"|{rule}|", *map(line, rows)])


def parse_table(text: str) -> list[list[str]]:
    """The cells of the tables in a text, with their heads."""
    return [[cell.strip().replace("\\|", "|") for cell in re.split(r"(?<!\\)\|", line)[1:-1]]
            for line in text.splitlines() if line.startswith("| ")]


def print_table(head: Sequence[str], rows: Iterable[Iterable[object]]) -> None:
    print(table(head, rows) + "\n", flush=True)


def print_versions(*parts: Mapping[str, Results]) -> None:
    """One table with a row for each field, a column for each version, and the ratios of the first to the others."""
    rows = []
    for found in parts:
        new, *old = found.values()
        for field in (field for field in new[0] if field not in ("variant", "rep")):
            digits = 2 if new.median(field) < 10 else 1 if new.median(field) < 100 else 0
            rows.append([field, *(one.spread(field, digits) if field in one[0] else "" for one in found.values()),
                         *(new.ratio(one, field) if field in one[0] else "" for one in old)])
    _, *others = parts[0]
    ratios = ["ratio:"] if len(others) == 1 else [f"ratio to {name}:" for name in others]
    print_table(["", *(f"{name}:" for name in parts[0]), *ratios], rows)
