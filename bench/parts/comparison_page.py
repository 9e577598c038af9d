"""Writes docs/comparison from the results of bench/compare."""
import csv
import os
import statistics
from typing import Any

from lib import bar_panels
from lib.page import Page
from lib.runner import spread
from lib.store import Store

from parts.comparison import (
    FLOOR,
    FLOOR_LOADS,
    RATIOS,
    SETUPS,
    SHARED_CONNECTIONS,
    Load,
    Ratio,
    Setup,
)

SUMMARY_HEAD = ["comparison", "callers:", "ratio:", "peer", "target:"]
Window = dict[str, Any]  # the fields of harness.measure
LOADS = [(setup, load) for setup in SETUPS.values() for load in setup.loads]
TITLES = {**{load.name: setup.title for setup, load in LOADS}, **{load.name: FLOOR for load in FLOOR_LOADS}}


class Results:
    """The measured windows of a run."""

    def __init__(self, store: Store) -> None:
        clusters = store.rows(part="writes")
        self.versions = {cluster["key"]["system"]: cluster["version"] for cluster in clusters}
        self.all = [window for cluster in clusters for window in cluster["windows"]]  # without the floor's
        self.windows: dict[tuple[str, int], dict[int, Window]] = {}  # by load and callers, then by repeat
        for cluster in [*clusters, *store.rows(part=FLOOR)]:
            for window in cluster["windows"]:
                self.windows.setdefault((window["load"], window["callers"]), {})[cluster["key"]["repeat"]] = window
        self.callers = sorted({callers for _, callers in self.windows})

    def repeats(self, load: str, callers: int) -> dict[int, Window]:
        return self.windows.get((load, callers), {})

    def values(self, load: str, callers: int, field: str = "ops_s") -> list[float]:
        return [window[field] for window in self.repeats(load, callers).values()]


def skipped(store: Store) -> dict[str, str]:
    """The systems that are not available, and why."""
    return {row["key"]["system"]: row["skipped"] for row in store.rows(part="setup") if "skipped" in row}


def write(store: Store, folder: str) -> str:
    """Writes the page, its chart and its CSV files. Returns the tables as Markdown."""
    results = Results(store)
    page = Page("Chorus and other systems")
    page.text(f"Writes of {results.all[0]['size']} bytes to three servers, which share one machine with the load. "
              "The ratios between the systems are in `summary.csv`, and in `docs/performance.md`.")
    page.chart("writes", "Writes a second of each system", chart(results))
    method(page, store, results)
    figures(page, results)
    missing = [*skipped(store).items(), *store.failures()]
    if missing:
        page.heading("Not measured")
        page.table(["what", "why"], missing)
    page.write(folder)

    summary = [row for ratio in RATIOS for callers in results.callers if (row := summary_row(results, ratio, callers))]
    with open(os.path.join(folder, "summary.csv"), "w", newline="", encoding="utf-8") as file:
        head = [name.rstrip(":") for name in SUMMARY_HEAD]
        csv.writer(file, lineterminator="\n").writerows(row[:-1] for row in [head, *summary])  # without the targets
    page.table(SUMMARY_HEAD, summary)  # after the page is written: these are printed only
    return str(page.tables())


def summary_row(results: Results, ratio: Ratio, callers: int) -> list[str]:
    """The ratio within each repeat, to the peer with the highest median. Empty if either side is missing."""
    measured = [load for load in ratio.theirs if results.repeats(load, callers)]
    if not measured:
        return []
    best = max(measured, key=lambda load: statistics.median(results.values(load, callers)))
    ours, theirs = results.repeats(ratio.ours, callers), results.repeats(best, callers)
    ratios = [ours[repeat]["ops_s"] / theirs[repeat]["ops_s"] for repeat in ours.keys() & theirs.keys()]
    if not ratios:
        return []
    peer = TITLES[best]
    if measured != ratio.theirs:
        peer += f" ({len(measured)} of {len(ratio.theirs)} peers measured)"
    return [ratio.title, str(callers), spread(ratios, 2), peer, str(ratio.targets.get(callers, ""))]


def title(setup: Setup, load: Load) -> str:
    has_both_generators = any(other.own_client for other in setup.loads)
    return f"{setup.title}, loadgen" if has_both_generators and not load.own_client else setup.title


def color(setup: Setup, load: Load) -> str:
    if load.name.startswith("chorus"):
        return bar_panels.OURS
    return bar_panels.PEER if setup.durable else bar_panels.FAINT


def chart(results: Results) -> str:
    rows = [
        bar_panels.Row(title(setup, load), color(setup, load), [results.values(load.name, c) for c in results.callers])
        for setup, load in LOADS if not load.connection_each]
    return bar_panels.chart(
        "Writes a second", "Median of the repeats, with minimum and maximum. Each panel has its own scale.",
        [f"{callers} caller{'s' if callers > 1 else ''}" for callers in results.callers],
        [row for row in rows if any(row.values)])


def method(page: Page, store: Store, results: Results) -> None:
    page.heading("Method")
    page.code(store.command())
    flush_ms = spread([row["flush_ms"] for row in store.rows(part="disk")], 2)
    disturbed = sum(window["foreign_cpu_s"] + window["steal_s"] > window["secs"] / 2 for window in results.all)
    repeats = max(map(len, results.windows.values()))
    page.text(f"{store.machine()} A flush of 4 KiB takes {flush_ms} ms. Repeats: {repeats}, with the systems in turn "
              f"and windows of {results.all[0]['secs']:.1f} s. Other work took more than half a core in {disturbed} of "
              f"{len(results.all)} windows.")
    page.text(f"Each caller has one write outstanding, and the callers share at most {SHARED_CONNECTIONS} connections "
              "to the leader unless a row says otherwise. All peers are loaded by `bench/peers/loadgen`. "
              "Chorus is loaded by its own .NET client, with sessions. "
              "The rows marked loadgen use the peers' generator, without sessions, and so compare the servers alone.")
    page.table(["system", "version", "settings", "warm-up, s:", "flushed before the response"], [
        [setup.title, results.versions[name], setup.settings, setup.warm_s, "by a majority" if setup.durable else "no"]
        for name, setup in SETUPS.items() if name in results.versions])
    page.text("Such short windows say nothing about snapshots or compaction. hashicorp/raft has its usual log "
              "store, BoltDB. Faster ones exist, so its figures are a lower bound.")
    if store.rows(part=FLOOR):
        page.text("The floor, `bench/loads/floor.c`, sends only the messages and makes only the flushes of a replicated "
                  "write. It has no consensus, checksums, sessions or state.")


def figures(page: Page, results: Results) -> None:
    page.heading("Figures")
    page.text("Medians, with [minimum–maximum] of the repeats. CPU time is for one write.")
    rows = []
    for callers in results.callers:
        for setup, load in sorted(LOADS, key=lambda pair: pair[1].connection_each):
            windows = list(results.repeats(load.name, callers).values())
            if windows:
                rows.append([
                    callers, load.connections(callers), title(setup, load), spread([w["ops_s"] for w in windows]),
                    *(f"{statistics.median(w[field] for w in windows) / 1e3:.2f}" for field in ("p50_us", "p99_us")),
                    *(f"{statistics.median(w[field] / w['ops'] for w in windows) * 1e6:,.0f}"
                      for field in ("cpu_s", "lg_cpu_s"))])
        rows += [[callers, load.connections(callers), FLOOR, spread(rates), "—", "—", "—", "—"]
                 for load in FLOOR_LOADS if (rates := results.values(load.name, callers))]
    page.table(["callers:", "connections:", "system", "writes/s:", "p50 ms:", "p99 ms:", "CPU µs, servers:",
                "CPU µs, load:"], rows, "writes")
