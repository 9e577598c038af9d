"""The page of scripts/experiments. Every sentence with a figure is made from what was measured."""
import statistics

import plot
from page import Page, spread

# As published: commands/s with the most clients, and one recovery.
ORIGINAL = {"kvstore": 2500, "diskstorage": 280, "consensus": 3200, "routine": 46_000, "loggers": 14_000}
ORIGINAL_RECOVERY = {"commands": 1_039_848, "bytes": 533_000_000, "transfer_s": 7.91, "install_s": 4.31}
# The original recovered this much at most; a ninth of it is called a minute's worth.
MINUTE_COMMANDS = round(ORIGINAL_RECOVERY["commands"] / 9)
VARIANTS = {
    "none": "no log",
    "application": "application's log",
    "logger": "decoupled Logger",
    "durable": "Chorus by default",
}
SOURCES = {"replica": "one replica", "logger": "a Logger", "compact": "one replica, compacted", "several": "three replicas and a Logger"}


def write(store, folder):
    page = Page("What logging costs a replicated state machine")
    page.text(
        "Replicas can keep no log, write each command to a log of the application before they answer, or leave logging to a Logger "
        "that only listens. These experiments compare the three, and Chorus as it runs by default, where every replica flushes its "
        "own log. Clients, replicas and Loggers share one machine and its disk.")
    page.text('"The original" is [raft-demo](https://github.com/Lz-Gustavo/raft-demo), a set of Go programs on hashicorp/raft. Chorus '
              "repeats its experiments, and takes its program names and basic flags from it.")
    page.text(store.machine())
    page.code(store.command())
    page.text("Values are medians, with [min–max] where there are several repeats or points. The original's figures are those that it published, "
              "from other machines. Lines that cross again and again differ by less than the machine's noise.")
    summary(page, store)
    for part, title in (("kvstore", "Kvstore: 1,000,000 keys in memory"), ("diskstorage", "DiskStorage: 1,000,000 slots in a file")):
        curve(page, store, part, title)
    loggers(page, store)
    recovery(page, store)
    consensus(page, store)
    failures = store.failures()
    if failures:
        page.heading("What failed")
        page.table(["measurement", "why"], failures)
    page.write(folder)


def summary(page, store):
    rows = []
    for part, what in (("kvstore", "Kvstore"), ("diskstorage", "DiskStorage"), ("consensus", "consensus alone")):
        for variant in ("none", "memory", "durable"):
            found = store.rows(part=part, variant=variant)
            if found:
                clients = max(r["key"]["clients"] for r in found)
                name = {"none": "no log", "memory": "log in memory", "durable": "log flushed by a majority"}[variant]
                rows.append([f"{what}, {clients} clients, {name}", f"{ORIGINAL[part]:,} commands/s",
                             spread([r["ops_s"] for r in found if r["key"]["clients"] == clients]) + " commands/s"])
    for r in store.rows(part="routine"):
        rows.append(["logging routine alone", f"{ORIGINAL['routine']:,} commands/s", f"{r['records_s']:,.0f} commands/s"])
    found = store.rows(part="loggers")
    if found:
        count = max(r["key"]["clusters"] for r in found)
        rows.append([f"one Logger, {count} cluster{'s' if count > 1 else ''}", f"{ORIGINAL['loggers']:,} commands/s (nine clusters)",
                     spread([r["logged_s"] for r in found if r["key"]["clusters"] == count]) + " commands/s"])
    found = store.rows(part="recovery", source="replica")
    if found:
        minutes = max(r["key"]["minutes"] for r in found)
        found = [r for r in found if r["key"]["minutes"] == minutes]
        o = ORIGINAL_RECOVERY
        rows.append([f"recovery of {found[0]['commands']:,} commands, {found[0]['bytes'] / 1e6:,.0f} MB",
                     f"transfer {o['transfer_s']} s, installation {o['install_s']} s ({o['commands']:,} commands, {o['bytes'] / 1e6:.0f} MB)",
                     f"transfer {spread([r['transfer_s'] for r in found], 2)} s, installation {spread([r['install_s'] for r in found], 2)} s"])
    if rows:
        page.heading("Beside the original")
        page.table(["what", "original", "here"], rows, "summary")


def by_clients(rows):
    found = {}
    for r in rows:
        found.setdefault(r["key"]["clients"], []).append(r)
    return dict(sorted(found.items()))


def lines_of(store, part, variants):
    lines = []
    for variant, name in variants.items():
        points = by_clients(store.rows(part=part, variant=variant))
        if points:
            ends = {min(points), max(points)}
            lines.append((name, [(statistics.median(r["ops_s"] for r in rows), statistics.median(r["p90_us"] for r in rows) / 1e3,
                                  str(clients) if clients in ends else "") for clients, rows in points.items()]))
    return lines


def curve(page, store, part, title):
    lines = lines_of(store, part, VARIANTS)
    if not lines:
        return
    page.heading(title)
    counts = sorted({r["key"]["clients"] for r in store.rows(part=part)})
    page.text(f"Three replicas, {counts[0]} to {counts[-1]} clients with one write outstanding each, random keys, values of 1 KiB. "
              "In the first three cases the replicas keep their own log in memory. The application's log is flushed for each command; "
              "a Logger and Chorus by default flush many commands at once.")
    page.chart(part, f"{title}: throughput against latency", plot.chart(
        title, "each point is a number of clients, named at the ends", "writes per second", "90th percentile of latency (ms)", lines,
        [("x", ORIGINAL[part], f"original, no log: {ORIGINAL[part]:,}/s")], log_y=True))
    shares = []
    many = counts[len(counts) // 2:]  # a single point differs more by chance than the ways to log do
    plain = {(r["key"]["repeat"], r["key"]["clients"]): r["ops_s"] for r in store.rows(part=part, variant="none")}
    for variant, name in VARIANTS.items():
        pairs = [r["ops_s"] / rate for (repeat, clients), rate in plain.items() if clients in many
                 for r in store.rows(part=part, variant=variant, repeat=repeat, clients=clients)]
        if variant != "none" and pairs:
            shares.append(f"{name} {spread(pairs, 2)}")
    if shares:
        page.text(f"Throughput with {many[0]} clients or more, as a share of that without a log: {'; '.join(shares)}.")
    table(page, store, part, VARIANTS)


def table(page, store, part, variants):
    rows = []
    for clients, _ in by_clients(store.rows(part=part)).items():
        for variant, name in variants.items():
            found = store.rows(part=part, variant=variant, clients=clients)
            if found:
                rows.append([clients, name, spread([r["ops_s"] for r in found]), spread([r["p50_us"] for r in found], 2, 1e-3),
                             spread([r["p90_us"] for r in found], 2, 1e-3), spread([r["p99_us"] for r in found], 2, 1e-3),
                             spread([r["servers_us"] for r in found]), len(found)])
    page.table(["clients:", "log", "writes/s:", "p50 ms:", "p90 ms:", "p99 ms:", "CPU µs / write, all servers:", "n:"], rows, part)


def loggers(page, store):
    found = store.rows(part="loggers")
    if not found:
        return
    counts = sorted({r["key"]["clusters"] for r in found})
    groups = {count: [r for r in found if r["key"]["clusters"] == count] for count in counts}
    page.heading("One Logger for several clusters")
    page.text("Each cluster has one replica with its log in memory and 16 clients that write 1 KiB. One Logger records all clusters and "
              "flushes what it records. Replicas, clients and Logger share the cores, so more clusters leave less of them to each. "
              "Where the Logger keeps up, its line covers the other one.")
    page.chart("loggers", "Commands that one Logger records, by the number of clusters", plot.chart(
        "One Logger for several clusters", "commands of all clusters together", "clusters", "commands per second",
        [(name, [(count, statistics.median(r[field] for r in rows)) for count, rows in groups.items()])
         for name, field in (("committed", "committed_s"), ("durable at the Logger", "logged_s"))],
        [("y", ORIGINAL["loggers"], f"original, nine clusters: {ORIGINAL['loggers']:,}/s")]))
    page.table(["clusters:", "committed/s:", "logged/s:", "cores used by the Logger:", "n:"],
               [[count, spread([r["committed_s"] for r in rows]), spread([r["logged_s"] for r in rows]),
                 spread([r["logger_cores"] for r in rows], 2), len(rows)] for count, rows in groups.items()], "loggers")


def recovery(page, store):
    found = store.rows(part="recovery")
    if not found:
        return
    minutes = sorted({r["key"]["minutes"] for r in found})
    page.heading("Recovery")
    o = ORIGINAL_RECOVERY
    page.text(f"A new process fetches the log of a cluster and installs the state. A minute's worth is {MINUTE_COMMANDS:,} commands "
              f"of 512 bytes on 10,000 keys: a ninth of the original's {o['commands']:,}. Transfer and installation overlap; the chart "
              "shows both together. On one machine the cores are the limit, not a network: so several sources gain nothing, and compacting "
              "saves bytes but little time, because the source still reads its whole log.")
    lines = []
    rows = []
    for source, name in SOURCES.items():
        groups = {m: [r for r in found if r["key"]["source"] == source and r["key"]["minutes"] == m] for m in minutes}
        groups = {m: group for m, group in groups.items() if group}
        if groups:
            lines.append((name, [(m, statistics.median(r["wall_s"] for r in group)) for m, group in groups.items()]))
        for m, group in groups.items():
            compared = {True: "equal", False: "DIFFERENT", None: "not compared"}
            rows.append([m, name, f"{group[0]['commands']:,}", f"{group[0]['bytes'] / 1e6:,.1f}", spread([r["transfer_s"] for r in group], 3),
                         spread([r["install_s"] for r in group], 3), spread([r["wall_s"] for r in group], 3),
                         ", ".join(sorted({compared[r["equal"]] for r in group})), len(group)])
    total = o["transfer_s"] + o["install_s"]
    page.chart("recovery", "Time of a recovery by the number of commands", plot.chart(
        "Recovery", "from the first request until every command is applied", "minutes' worth of commands", "seconds", lines,
        [("y", total, f"original, {o['commands']:,} commands: {total:.2f} s")], log_y=True))
    page.table(["minutes:", "from", "commands:", "MB:", "transfer s:", "installation s:", "both s:", "state", "n:"],
               sorted(rows, key=lambda row: row[0]), "recovery")


def consensus(page, store):
    variants = {"memory": "log in memory", "durable": "log flushed by a majority"}
    lines = lines_of(store, "consensus", variants)
    routine = store.rows(part="routine")
    if not lines and not routine:
        return
    page.heading("Consensus alone, logging alone")
    if lines:
        page.text("Replicas started with `-discard` agree on each command and drop it.")
        page.chart("consensus", "Consensus alone: throughput against latency", plot.chart(
            "Consensus alone", "each point is a number of clients, named at the ends", "writes per second",
            "90th percentile of latency (ms)", lines, [("x", ORIGINAL["consensus"], f"original: {ORIGINAL['consensus']:,}/s")], log_y=True))
        table(page, store, "consensus", variants)
    for r in routine:
        page.text(f"The routine that records, fed from memory with commands of 1 KiB, makes {r['records_s']:,.0f} commands/s durable "
                  f"({r['mb_s']} MB/s); the original's did {ORIGINAL['routine']:,}.")
