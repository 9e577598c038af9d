"""The steps of "systemd by hand" in docs/deployment.md, and then changes of the members without the launch tool."""

import shlex
from pathlib import Path

from terminal import PROGRAMS, block, deployment, expect, new_volume, on, run, run_soon, stop
from walks import await_voters, step

PAGE = "docs/deployment.md"
INSTALL = "/opt/chorus/deploy/systemd/install"


def copy_to(number, files):
    run(f"tar -c {files} | ssh root@host{number} 'mkdir -p /opt/chorus && tar -xC /opt/chorus'")


def start_plainly(number, line):
    """Runs a server without the shipped unit, until chorus-plain is stopped."""
    settings = "-u chorus-plain -p WorkingDirectory=/opt/chorus -E CHORUS_ELECTION=2000 -E CHORUS_HEARTBEAT=200"
    on(number, f"systemd-run {settings} env PATH=bin {line.strip()}")


def kafka_has_the_order():
    access = "-X security.protocol=SASL_SSL -X ssl.ca.location=tls.crt -X sasl.mechanism=PLAIN -X sasl.username=app"
    run(f"timeout 120 kcat -b host2:9092 {access} -X sasl.password=$(cat app.token) -t orders -C -e -q", prints="tea")


@step
def five_steps(world):
    world.start_machines(4)
    new_volume(1, "/var/lib/chorus/node1")
    run(f"cp -a {PROGRAMS} {PROGRAMS}/../deploy .")
    settings = Path("deploy/systemd/node0.env").read_text().splitlines()
    for line in block(PAGE, "^ *CHORUS_PEER=").splitlines():
        expect(line in settings, f"node0.env has the line {line}")
    deployment("access new node0,node1,node2")
    deployment("tar -c bin")
    # A founder that waits for the others counts as started.
    on(0, f"{INSTALL} node0")
    stop(0, "chorus@node0")
    deployment("deploy/systemd/install node")
    deployment("bin/Client set greeting")
    await_voters(3, seconds=0)

    on(1, "/opt/chorus/bin/Client set local yes -keyring /opt/chorus/keys -as node1 -timeout 60")
    run("CHORUS_KEYRING= timeout 30 Client get greeting", "requires a CURVE key", code=3)
    run("Kvstore -id node9 -advertise localhost -http :18000", "no CURVE key for 'node9'", code=1)
    run("Logger -id log9 -raft :12500 -join host0:13000 -http :18500", "no CURVE key for 'log9'", code=1)
    on(0, "systemd-analyze verify --man=no chorus@node0.service")


@step
def application_and_kafka(_):
    deployment("access new shop")
    run_soon("CHORUS_KEYRING=shop-keys CHORUS_AS=shop Client publish orders tea")
    deployment("access token app")
    kafka_has_the_order()
    expect(deployment("G billing orders") == "tea", "the group reads the order")


@step
def metrics_and_upgrade(_):
    expect("\nchorus_" in deployment("access token prometheus"), "the token reads the metrics")
    run("mkdir next && cp -a bin deploy next")
    deployment("bin.old")
    on(2, "test -d /opt/chorus/bin.old")


@step
def restore_from_a_backup(_):
    run("Client backup -out backup/kv")
    deployment("do ssh .* systemctl stop")
    for number in range(3):
        stop(number, f"chorus@node{number}")
        on(number, f"find /var/lib/chorus/node{number} -mindepth 1 -delete")
    deployment("tar -c backup/kv")
    await_voters(3, seconds=0)
    kafka_has_the_order()


@step
def client_reaches_one_machine(_):
    # The rules leave ssh open.
    rules = [f"to {address} ipproto tcp dport 1024-65534 unreachable" for address in ("10.0.0.10", "10.0.0.12")]
    run_soon("Client transfer-leader node0")
    for rule in rules:
        run(f"ip rule add {rule}")
    run("begin_counting host1:11000")
    stop(0, "chorus@node0")
    on(0, "systemctl start chorus@node0")
    run("Client wait -time 120 -servers host1:11000")
    run_soon("Client transfer-leader node2")

    feed = "ipproto tcp dport 16000 unreachable"
    run(f"ip rule add {feed}")
    run("Client watch $counter -count 1 -servers host1:11000")
    run("end_counting")
    for rule in [*rules, feed]:
        run(f"ip rule del {rule}")


@step
def start_line_on_a_lost_disk(_):
    stop(0, "chorus@node0")
    run_soon("Client members replace node0")
    start_plainly(0, block(PAGE, "Kvstore -id node0"))
    await_voters(3)


@step
def fourth_node(_):
    run("Client keys new node3 -role member")
    copy_to(3, "bin deploy/systemd keys/server.key* keys/trusted keys/node3.key_secret")
    for number in range(3):
        copy_to(number, "keys/trusted")
    for number in (1, 2):
        on(number, f"{INSTALL} node{number}")
    # Without the further lines, it would announce a loopback address.
    on(3, f"! {INSTALL} node3")
    copy_to(3, "tls.crt tls.key")
    on(3, f"printf %s {shlex.quote(block(PAGE, 'CHORUS_HJOIN='))} >>/etc/chorus/node3.env && {INSTALL} node3")
    await_voters(4)


@step
def voter_misses_a_new_address(_):
    """node2 is down while a replacement of node1 joins, and then only these two run."""
    successor = "Kvstore -id node1 -keyring keys -port host1:11000 -raft host1:12001"
    stop(1, "chorus@node1")
    run_soon("Client members replace node1")
    stop(2, "chorus@node2")
    start_plainly(1, f"{successor} -join host0:13000")
    run_soon("Client members list | grep 'node1 .* voter  *yes '")
    run_soon("Client transfer-leader node1")
    # An attempt with an unknown outcome may have removed it.
    run_soon("said=$(Client members remove node0 2>&1) || [[ $said == *'not a member'* ]]")
    stop(3, "chorus@node3")

    # After a restart, node1 needs the vote of node2 as well as its acknowledgements.
    for number in (0, 1):
        on(number, "systemctl stop chorus-plain")
    start_plainly(1, successor)
    on(2, "systemctl start chorus@node2")
    run("Client set replaced yes")


@step
def logger_with_lists(_):
    """It records this cluster in place of both."""
    run("Client access new kv-log,disk-log -role observer && cp -r keys kv && cp -r keys disk")
    with Path("deploy/systemd/log0.env").open("a") as settings:
        settings.write(block(PAGE, "CHORUS_ID=").replace("host0", "host2").replace("host3", "host2"))
    copy_to(1, "keys/trusted")
    copy_to(2, "kv disk keys/trusted deploy/systemd")
    on(2, f"{INSTALL} log0 -logger")
    for port in (14003, 14004):
        run_soon(f"Recovery -recov host2:{port}")


@step
def backup_and_restore_on_volumes(_):
    for volume in ("saved", "restored"):
        run(f"mkdir {volume} && mount -t tmpfs volume {volume} && mkdir {volume}/lost+found")
    run("Client backup -out saved && Client restore saved -data restored -id node0")
    run("Kvstore -id node0 -data restored &")
    run("Client get greeting -servers :11000", prints="hello")
