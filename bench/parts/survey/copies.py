"""Copies of a state: Recovery, backups, Loggers and their tools, new replicas and restarts."""
import os
import signal
from unittest import mock

from lib import replicas

from parts import buckets
from parts.survey.meter import REDIS, Survey, end, has, until
from parts.survey.samples import entry, key, keyed, redis_set

PLAIN_COPY = "cp and sha256sum"
NO_SNAPSHOTS = "-snapshot", "100G"


def source_of(survey: Survey) -> str:
    return f"-recov :{survey.cluster.transfer}"


def logger_folder(survey: Survey) -> str:
    return f"{survey.cluster.dir}/logs/log0"


def copy_out(survey: Survey, count: int, files: str) -> None:
    survey.settle()
    survey.run(PLAIN_COPY, count, f"cat {files} | tee copy | sha256sum")
    survey.run("Recovery", count, f"Recovery {source_of(survey)}", PLAIN_COPY)
    survey.run("Recovery -out", count, f"Recovery {source_of(survey)} -out recovered -id new", PLAIN_COPY)
    survey.run("backup", count, "Client backup -out backup", PLAIN_COPY)
    # The second run also adds a snapshot if the log has 64 MiB, so its work would differ between the two sizes.
    survey.shell("Client backup -out backup")
    survey.run("backup, nothing new", count, "Client backup -out backup", "backup")
    survey.run("restore", count, "Client restore backup -data restored -id new", PLAIN_COPY)


def state(survey: Survey, count: int) -> None:
    """Keys that were each written once."""
    survey.write("dump", map(entry, range(count)))
    if has("redis-server", "redis-cli"):
        peer = survey.redis()
        survey.write("resp", map(redis_set, range(count)))
        survey.shell(f"redis-cli -p {REDIS} --pipe <resp")
        end(peer)
        with survey.measured("redis, restart", count):
            peer = survey.redis()
        end(peer)
    cluster = survey.start(*NO_SNAPSHOTS)
    survey.shell("Client import <dump")
    copy_out(survey, count, f"{cluster.dir}/node0/*.log")
    with survey.starting("new Logger", count, PLAIN_COPY):
        survey.add_logger()
    survey.run("Recovery from a Logger", count, f"Recovery -recov {replicas.logger_transfer()}", "Recovery")
    survey.run("Recovery -compact", count, f"Recovery -recov {replicas.logger_transfer()} -compact", "Recovery")
    survey.remove("log0")
    survey.shell(f"mv {logger_folder(survey)} first")
    with survey.measured("new Logger -format text", count, "new Logger"):
        survey.add_logger("-format", "text")
        until(lambda: int(survey.shell(f"cat {logger_folder(survey)}/text/* | wc -l")) >= count, 0.5)
    survey.remove("log0")
    for tool, words in {"verify": "first", "stat": "first", "diff": f"first {logger_folder(survey)}"}.items():
        survey.run(f"Logger {tool}", count, f"Logger {tool} {words}", PLAIN_COPY)
    survey.run("Logger dump", count, "Logger dump first", "Logger verify", lines=count)
    survey.run("Logger dump -o table", count, "Logger dump first -o table", "Logger verify", lines=count)
    survey.run("Logger dump -key", count, f"Logger dump first -key {key(7)}", "Logger verify", lines=1)
    with survey.starting("new replica", count, "Recovery"):
        survey.add_replica()
    survey.remove("node1")
    survey.restart("restart after a crash", count, "redis, restart", signal.SIGKILL)
    survey.restart("restart after a stop", count, "redis, restart", signal.SIGTERM)


def history(survey: Survey, count: int) -> None:
    """A long history of 1,000 keys."""
    cluster = survey.start(*NO_SNAPSHOTS)
    survey.run("load", count, f"Client load -req {count} -key 1000 -size 100 -clients 1000 -conns 1 -warm 0 -log=0")
    copy_out(survey, count, f"{cluster.dir}/node0/*.log")
    survey.run("Recovery -compact", count, f"Recovery {source_of(survey)} -compact", "Recovery")
    survey.run("export", count, "Client export", "Recovery")
    survey.run("watch -from, one key", count, f"Client watch 7 -exact -from 1 -count {count // 1500}", "Recovery")


def publish(survey: Survey, count: int) -> None:
    survey.write("values", map(keyed, range(count)))
    survey.shell("Client topic create a -partitions 16")
    survey.run("publish", count, r"Client publish a -key-separator '\t' <values")


def archive(survey: Survey, count: int) -> None:
    """A topic with messages of 100 bytes."""
    survey.start()
    publish(survey, count)
    copy_out(survey, count, "values")
    with survey.starting("new Logger", count, PLAIN_COPY):
        survey.add_logger()
    folder = logger_folder(survey)
    survey.run("subscribe -o json", count, "Client subscribe a -stop-at-end -o json", lines=count)
    survey.run("Logger verify", count, f"Logger verify {folder}", PLAIN_COPY)
    survey.run("Logger dump", count, f"Logger dump {folder}", "subscribe -o json")
    survey.run("Logger dump -key, no match", count, f"Logger dump {folder} -key other", "Logger verify")
    survey.run("salvage", count, f"Client salvage {folder} -to 8", "subscribe -o json", lines=count * 9 // 10)
    with survey.starting("new replica", count, PLAIN_COPY):
        survey.add_replica()


def bucket(survey: Survey, count: int) -> None:
    """As many keys as messages, at a Logger with a bucket and without. The bucket's own server does not count."""
    def is_uploaded() -> bool:
        keys = buckets.list_keys("wide/")
        last = max((name.rpartition("/")[2].partition("-")[0] for name in keys if "/log/" in name), default="0")
        return int(last, 16) >= commit and any("/topics/" in name for name in keys)

    if not os.path.exists(buckets.WEED) or not has("curl"):
        return
    survey.enter_context(mock.patch.dict(os.environ, buckets.VARIABLES))
    survey.enter_context(buckets.seaweed())
    survey.variables |= buckets.VARIABLES
    target = f"s3://chorus/wide -bucket-endpoint {buckets.ENDPOINT}"
    cluster = survey.start(*NO_SNAPSHOTS)
    survey.write("dump", map(entry, range(count)))
    survey.shell("Client import <dump")
    publish(survey, count)
    with survey.measured("new Logger", count):
        logger = survey.add_logger()
    survey.run("restore from its folder", count, f"Client restore {logger_folder(survey)} -data plain -id new")
    survey.run("verify its folder", count, f"Logger verify {logger_folder(survey)}")
    end(logger, signal.SIGTERM)
    cluster.procs.remove(logger)
    commit = cluster.status()["commit"]
    with survey.measured("upload", count, "new Logger"):
        survey.add_logger("-bucket", *target.split(), "-bucket-every", "1s")
        until(is_uploaded, 1)
    survey.run("restore", count, f"Client restore {target} -data restored -id new", "restore from its folder")
    survey.run("verify", count, f"Logger verify {target}", "verify its folder")


def disk(survey: Survey, slots: int) -> None:
    """DiskStorage with slots of 512 bytes, beside Kvstore."""
    count = slots // 2
    load = f"Client load -req {count} -key {slots} -size 100 -clients 256 -conns 1 -warm 0 -log=0"
    for kind, flags in {"Kvstore": [], "DiskStorage": ["-slots", f"{slots}", "-slotsize", "512"]}.items():
        survey.start(*flags, kind=kind)
        for name, line in {"writes": load, "reads": f"{load} -reads 1", "Recovery": f"Recovery {source_of(survey)}",
                           "export": "Client export"}.items():
            survey.run(f"{kind} {name}", count, line, f"Kvstore {name}" if flags else "")
        survey.restart(f"{kind} restart", count, "Kvstore restart" if flags else "", signal.SIGTERM)
        with survey.measured(f"{kind} new replica", count, "Kvstore new replica" if flags else ""):
            survey.add_replica(*flags)
        survey.stop_clusters()
    for flags, writes in (["-logfolder", "applied"], slots // 40), (["-logfolder", "applied", "-logbatch"], count):
        cluster = survey.start(*flags)
        survey.load(" ".join(flag for flag in flags if flag.startswith("-")), writes, reference="Kvstore writes")
        if "-logbatch" in flags:
            survey.run("Recovery -logfolder", writes, f"Recovery -logfolder {cluster.dir}/applied/*.log", "Kvstore Recovery")
        survey.stop_clusters()
