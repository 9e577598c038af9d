"""The page of scripts/experiments. Every sentence with a figure is made from what was measured."""
import os
import statistics

from lib import plot
from lib.page import Page
from lib.runner import spread

# As published: commands/s with the most clients, and one recovery.
ORIGINAL = {"kvstore": 2500, "diskstorage": 280, "consensus": 3200, "routine": 46_000, "loggers": 14_000}
ORIGINAL_RECOVERY = {"commands": 1_039_848, "bytes": 533_000_000, "transfer_s": 7.91, "install_s": 4.31}
# The original recovered this much at most; a ninth of it is called a minute's worth.
MINUTE_COMMANDS = round(ORIGINAL_RECOVERY["commands"] / 9)
VARIANTS = {
    "none": "no log",
    "application": "app log, per command",
    "batched": "app log, per batch",
    "logger": "Logger",
    "durable": "Chorus by default",
}
# How each variant is started, and what is on a disk when the client is answered.
DURABILITY = {
    "none": ("`-inmem`", "nothing"),
    "application": ("`-inmem -logfolder`", "the leader's copy"),
    "batched": ("`-inmem -logfolder -logbatch`", "the leader's copy"),
    "logger": ("`-inmem`, one Logger", "nothing yet"),
    "durable": ("no flags", "two of three copies"),
}
# Charts and tables that a run may write. Those of an earlier run are removed.
FILES = ["result", "kvstore-writes", "kvstore", "diskstorage", "loggers", "recovery", "consensus", "summary"]
BARS = "bars are medians; error bars span the repeats"
SOURCES = {"replica": "one replica", "logger": "a Logger", "compact": "one replica, compacted", "several": "three replicas and a Logger"}


def write(store, folder):
    page = Page("What logging costs a replicated state machine")
    page.text("Replicas can write a log of the application before they answer, or leave logging to a Logger that only listens. "
              "This page measures what each costs, and what each has on a disk when the client is answered.")
    result(page, store)
    method(page, store)
    for part, title in (("kvstore", "Kvstore: keys in memory"), ("diskstorage", "DiskStorage: slots in a file")):
        curve(page, store, part, title)
    loggers(page, store)
    recovery(page, store)
    consensus(page, store)
    summary(page, store)
    failures = store.failures()
    if failures:
        page.heading("What failed")
        page.table(["measurement", "why"], failures)
    page.write(folder)
    for name in {name + extension for name in FILES for extension in (".csv", ".svg")} - page.files.keys():
        if os.path.exists(stale := os.path.join(folder, name)):
            os.remove(stale)


def shares(store, part, variant, clients, base="none"):
    """Throughput as a share of that of another variant, within each repeat."""
    return [r["ops_s"] / other["ops_s"] for r in store.rows(part=part, variant=variant, clients=clients)
            for other in store.rows(part=part, variant=base, clients=clients, repeat=r["key"]["repeat"])]


def lag_of(rows):
    """Median and maximum of the Logger's lag."""
    rows = [r for r in rows if "lag" in r]
    return f"{statistics.median(r['lag'] for r in rows):,.0f} / {max(r['lag_max'] for r in rows):,}" if rows else ""


def result(page, store):
    """The first screen."""
    clients = max((r["key"]["clients"] for r in store.rows(part="kvstore")), default=0)
    found = {variant: store.rows(part="kvstore", variant=variant, clients=clients) for variant in VARIANTS}
    share = {variant: shares(store, "kvstore", variant, clients) for variant in VARIANTS}
    if not all(share.values()):
        return
    page.table(["log", "started with", "on a disk at the answer", "writes/s:", "share of no log:"],
               [[name, *DURABILITY[variant], spread([r["ops_s"] for r in found[variant]]), spread(share[variant], 2)]
                for variant, name in VARIANTS.items()], "result")
    gain = {base: spread(shares(store, "kvstore", "logger", clients, base), 1) for base in ("application", "batched")}
    logged = found["logger"]
    page.text(f"Three Kvstore replicas, {clients} clients, values of 1 KiB; medians with [min–max] of the repeats. Shares are "
              "taken within each repeat, so they can differ from the ratio of the medians. With a Logger the cluster "
              f"writes {gain['application']} times as fast as with an application's log that is flushed for each command, and "
              f"{gain['batched']} times as fast as with one that is flushed for each batch. The second ratio is the fairer one, although "
              f"the three logs share one disk. The price is the Logger's lag: "
              f"typically {statistics.median(r['lag'] for r in logged):,.0f} committed writes, and "
              f"at most {max(r['lag_max'] for r in logged):,}, were not yet on a disk. They are lost if all replicas lose power together.")
    page.chart("kvstore-writes", "Kvstore: writes per second by the number of clients", writes_chart(store, "kvstore", "Kvstore"))


def method(page, store):
    page.heading("Origin and method")
    page.text("The idea comes from Luiz Gustavo C. Xavier, Fernando Luís Dotti, Cristina Meinhardt and Odorico Machado Mendizabal, "
              "[Scalable and Decoupled Logging for State Machine Replication](https://sol.sbc.org.br/index.php/sbrc/article/view/12288), "
              'SBRC 2020. "The original" below is [raft-demo](https://github.com/Lz-Gustavo/raft-demo), a set of Go programs on '
              "hashicorp/raft. Chorus repeats its experiments, and takes its program names and basic flags from it. Two variants are new: "
              "the application's log with batches, and the default configuration of Chorus.")
    page.text(store.machine())
    page.code(store.command())
    point = next(iter(store.rows(part="kvstore") + store.rows(part="diskstorage")), {})
    if "keys" in point:
        page.text(f"Each client has its own connection and one write outstanding, to a random one of {point['keys']:,} keys. A repeat starts "
                  f"and warms up a new cluster for each variant, in another order each time, and measures each point for {point['seconds']:g} s. "
                  "Error bars and brackets span the repeats; where they overlap, the run shows no "
                  "difference. The machine's speed drifts, so compare figures only within one table. "
                  "The lag is the leader's commit index minus the Logger's last flushed index, sampled every 50 ms.")
    page.text("Clients, replicas and the Logger share the cores and one disk. That counts against the Logger, whose processor time is taken "
              "from the replicas, and against the logs of the replicas, whose three flushes compete. The leader sends the Logger no "
              "records; a follower does. With `-inmem` the Raft log stays in memory. Chorus by default flushes it in batches. The "
              "application's log is a growing file, written by a thread that also applies the commands. The first point of a "
              "cluster may be low, because the runtime may still be optimizing. A share above 1 is noise: a Logger does not make a "
              "cluster faster.")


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
        rows.append([f"recovery of {minutes * MINUTE_COMMANDS:,} commands, {found[0]['bytes'] / 1e6:,.0f} MB",
                     f"transfer {o['transfer_s']} s, installation {o['install_s']} s ({o['commands']:,} commands, {o['bytes'] / 1e6:.0f} MB)",
                     f"{spread([r['wall_s'] for r in found], 2)} s for both, which overlap"])
    if rows:
        page.heading("Beside the original")
        page.text("The original's figures are those that it published. They come from other machines and from stores of 1,000,000 keys, "
                  "so this table shows orders of magnitude and is not a speed comparison.")
        page.table(["what", "original", "here"], rows, "summary")


def by_clients(rows):
    found = {}
    for r in rows:
        found.setdefault(r["key"]["clients"], []).append(r)
    return dict(sorted(found.items()))


def series(rows, group, field):
    """The values of a field, one for each repeat, by a part of the key."""
    found = {}
    for r in rows:
        found.setdefault(r["key"][group], []).append(r[field])
    return dict(sorted(found.items()))


def writes_chart(store, part, title):
    return plot.bars(f"{title}: throughput", BARS, "clients", "writes per second",
                     [(name, series(store.rows(part=part, variant=variant), "clients", "ops_s")) for variant, name in VARIANTS.items()])


def latency_chart(store, part, title):
    lines = []
    for variant, name in VARIANTS.items():
        points = by_clients(store.rows(part=part, variant=variant))
        lines.append((name, [([r["ops_s"] for r in rows], [r["p90_us"] / 1e3 for r in rows], str(clients) if clients == max(points) else "")
                             for clients, rows in points.items()]))
    return plot.chart(f"{title}: throughput against latency", "a point for each number of clients; error bars span the repeats",
                      "writes per second", "90th percentile of latency (ms)", lines, log_y=True)


def curve(page, store, part, title):
    if not store.rows(part=part):
        return
    page.heading(title)
    if part == "kvstore":
        page.chart(part, "Kvstore: throughput against latency", latency_chart(store, part, "Kvstore"))
    else:
        page.text("In every variant each replica also writes the values to its slot file, on the same disk.")
        page.chart(part, "DiskStorage: writes per second by the number of clients", writes_chart(store, part, "DiskStorage"))
    rows = []
    for clients in by_clients(store.rows(part=part)):
        for variant, name in VARIANTS.items():
            if found := store.rows(part=part, variant=variant, clients=clients):
                rows.append([clients, name, spread([r["ops_s"] for r in found]), spread(shares(store, part, variant, clients), 2),
                             *(f"{statistics.median(r[field] for r in found) / 1e3:.2f}" for field in ("p50_us", "p90_us", "p99_us")),
                             f"{statistics.median(r['servers_us'] for r in found):,.0f}", lag_of(found), len(found)])
    page.table(["clients:", "log", "writes/s:", "share of no log:", "p50 ms:", "p90 ms:", "p99 ms:", "servers' CPU, µs a write:",
                "lag in writes, median / max:", "n:"], rows, part, linked=True)


def loggers(page, store):
    found = store.rows(part="loggers")
    if not found:
        return
    counts = sorted({r["key"]["clusters"] for r in found})
    groups = {count: [r for r in found if r["key"]["clusters"] == count] for count in counts}
    page.heading("One Logger for several clusters")
    page.text(f"One Logger records {counts[-1]} clusters, some or all of them under load. Each has a single replica with its log in memory, "
              "and 16 clients that write 1 KiB. The clusters share the cores, so the total does not grow as more are busy. "
              "The Logger keeps up where both bars are equal.")
    page.chart("loggers", "Commands that one Logger records, by the number of clusters", plot.bars(
        "One Logger for several clusters", BARS, "clusters under load", "commands per second, all clusters",
        [(name, series(found, "clusters", field)) for name, field in (("committed", "committed_s"), ("durable at the Logger", "logged_s"))]))
    page.table(["busy clusters:", "committed/s:", "logged/s:", "lag in writes, median / max:", "cores used by the Logger:", "n:"],
               [[count, spread([r["committed_s"] for r in rows]), spread([r["logged_s"] for r in rows]), lag_of(rows),
                 spread([r["logger_cores"] for r in rows], 2), len(rows)] for count, rows in groups.items()], "loggers", linked=True)


def recovery(page, store):
    found = store.rows(part="recovery")
    if not found:
        return
    page.heading("Recovery")
    page.text("A new process fetches the log of a cluster, commands of 512 bytes on 10,000 keys, and installs the state. The time runs "
              "from its first request until the last command is applied. Installation is a part of that time, because it overlaps the "
              "transfer. On one machine the cores are the limit, not a network, so several sources cannot add bandwidth. A source that "
              "compacts sends fewer bytes, but still reads its whole log.")
    page.chart("recovery", "Time of a recovery by the number of commands", plot.bars(
        "Recovery", BARS, "commands in the log", "seconds",
        [(name, {m * MINUTE_COMMANDS: values for m, values in series(store.rows(part="recovery", source=source), "minutes", "wall_s").items()})
         for source, name in SOURCES.items()]))
    compared = {True: "equal", False: "DIFFERENT", None: "not compared"}
    page.table(["commands in the log:", "from", "received, MB:", "seconds:", "of which installation:", "state", "n:"],
               [[f"{m * MINUTE_COMMANDS:,}", name, f"{group[0]['bytes'] / 1e6:,.1f}", spread([r["wall_s"] for r in group], 2),
                 spread([r["install_s"] for r in group], 2), ", ".join(sorted({compared[r["equal"]] for r in group})), len(group)]
                for m in series(found, "minutes", "wall_s") for source, name in SOURCES.items()
                if (group := store.rows(part="recovery", source=source, minutes=m))], "recovery", linked=True)


def consensus(page, store):
    variants = {"memory": "log in memory", "durable": "log flushed by a majority"}
    rows = [[clients, name, spread([r["ops_s"] for r in found]), spread([r["p90_us"] for r in found], 2, 1e-3), len(found)]
            for clients in by_clients(store.rows(part="consensus")) for variant, name in variants.items()
            if (found := store.rows(part="consensus", variant=variant, clients=clients))]
    routine = store.rows(part="routine")
    if not rows and not routine:
        return
    page.heading("Consensus alone, logging alone")
    if rows:
        page.text("Replicas started with `-discard` agree on each command and drop it.")
        page.table(["clients:", "log", "writes/s:", "p90 ms:", "n:"], rows, "consensus")
    for r in routine:
        page.text(f"Fed from memory, the Logger's writer flushes {r['records_s']:,.0f} commands of 1 KiB a second "
                  f"({r['mb_s']} MB/s).")
