"""One row for each interface, with encryption or shards, beside the same row on a plain cluster."""
import ssl

from lib import peers

from parts.survey.meter import DOORS, Survey, has
from parts.survey.ports import measure_memcached, web_of
from parts.survey.samples import entry, key, keyed, value

PLAIN = "plain "


def interfaces(survey: Survey, count: int, title: str, certificate: str = "") -> None:
    def run(name: str, line: str, lines: int = 0) -> None:
        survey.run(title + name, count, line, reference and reference + name, lines)

    reference = "" if title == PLAIN else PLAIN
    tls = ssl.create_default_context(cafile=certificate) if certificate else None
    kcat = f"kcat -b 127.0.0.1:{survey.cluster.door('-kafka')} -q"
    if certificate:
        kcat += f" -X security.protocol=ssl -X ssl.ca.location={certificate}"
    survey.write("dump", map(entry, range(count)))
    survey.write("keyed", map(keyed, range(count)))
    survey.write("gets", (f"get {key(i)}" for i in range(count)))
    survey.shell("Client topic create a -partitions 4")
    run("import", "Client import <dump")
    run("export", "Client export user/", count)
    run("ls", "Client ls user/", count)
    run("repl get", "Client repl <gets", count)
    run("load", f"Client load -req {count} -key {count} -conns 1 -warm 0 -log=0 -prefix load/ -size 100 -clients 256")
    run("publish", r"Client publish a -key-separator '\t' <keyed")
    run("subscribe", "Client subscribe a -stop-at-end", count)
    run("kcat -P", rf"{kcat} -P -t a -K '\t' <keyed")
    run("kcat -C", f"{kcat} -C -t a -c {count}", count)
    web, few = web_of(survey, tls), count // 100
    with survey.measured(f"{title}HTTP pages", 2 * count, reference and f"{reference}HTTP pages"):
        web.read_topic("a")
    for method in "PUT", "GET":
        with survey.measured(f"{title}HTTP {method}", few, reference and f"{reference}HTTP {method}"):
            for i in range(few):
                web.call(method, f"/key/{key(i)}", value(i) if method == "PUT" else None)
    port = survey.cluster.door("-memcached")
    measure_memcached(survey, port, few // 2, f"{title}memcached ", reference and f"{reference}memcached ", tls)


def plain(survey: Survey, count: int) -> None:
    survey.start()
    interfaces(survey, count, PLAIN)
    survey.stop_clusters()


def encrypted(survey: Survey, count: int) -> None:
    """With a keyring and TLS, but without tokens."""
    if not has("openssl"):
        return
    plain(survey, count)
    cluster = survey.new_cluster()
    cluster.use_keys()
    survey.variables["CHORUS_KEYRING"] = cluster.keyring[-1]
    certificate = peers.make_certificate(cluster.dir)
    cluster.start("-election", "1000", "-tls-cert", f"{certificate}.crt", "-tls-key", f"{certificate}.key", doors=DOORS)
    interfaces(survey, count, "", f"{certificate}.crt")


def sharded(survey: Survey, count: int) -> None:
    """Two groups of one replica."""
    plain(survey, count)
    survey.start()
    second = survey.start()
    survey.shell(f"Client shards init a && Client shards join b {second.addresses[0]} && Client shards wait")
    interfaces(survey, count, "")
