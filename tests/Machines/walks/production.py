"""docs/production.md from top to bottom, under load, with MinIO, Prometheus and the clients of all languages."""

from pathlib import Path

import procedures
from machines import unplugged
from terminal import (
    ROOT,
    block,
    commands_of,
    expect,
    guide,
    launch_tool,
    new_volume,
    on,
    property_of,
    run,
    run_soon,
)
from walks import await_voters, is_of_next_release, make_next_release, step
from world import GUIDE, Cluster

TRY_KEYRING = ROOT / "tests/Clients/try-keyring"
prod = Cluster("prod", {}, has_bucket=True)


def tool(words, says="", code=0):
    run(f"Client cluster {words} -dir prod", says, code)


def write_bucket_key(secret):
    settings = block(GUIDE, "AWS_REGION=").replace("chorus-secret", secret)
    Path("bucket.env").write_text(f"{settings}AWS_ENDPOINT_URL=http://10.0.0.254:9000\nCHORUS_BUCKET_INSECURE=true\n")


def runs_next(number, node):
    return is_of_next_release(number, property_of(number, f"chorus@{node}", "MainPID"))


def await_in_prometheus(query):
    run_soon(f"curl -s localhost:9090/api/v1/query --data-urlencode 'query={query}'", says='"value"', seconds=300)


@step
def same_access_on_one_machine(_):
    app = "data/secure/app"
    launch_tool("up -secure")
    run("Client cluster up -dir data/secure")
    run(f"(cd {app} && echo hello | timeout 120 kcat -F librdkafka.properties -t inbox -k alice -P)")
    run(f"ticket=$(Client access ticket app inbox -pem {app}/signer.pem -key alice -keyring {app})")
    page = f'--cacert {app}/ca.crt -H "Origin: http://localhost:5173" -H "Authorization: Bearer $ticket"'
    for port in (18000, 18500):
        run_soon(f"curl -fs -D headers {page} https://localhost:{port}/topic/inbox/messages")
        run("grep -i ^Access-Control-Allow-Origin headers")
    run("Client cluster shutdown -dir data/secure")


@step
def failed_boots(world):
    world.start_machines(5)
    Path("hosts.txt").write_text(block(GUIDE, "deploy@host2"))
    run("Client cluster boot 3 -on systemd:hosts.txt", "default folder", code=2)

    boot = "Client cluster boot 1 -on systemd:spare.txt -dir trial"
    run("echo host4 >spare.txt")
    on(4, "touch /etc/systemd/system/chorus@.service")
    run(boot, "installed by hand", code=1)
    on(4, "rm /etc/systemd/system/chorus@.service")
    # systemd and the shell would each change this text.
    value = '%i ${HOME} "4G'
    run(f"{boot} -- -snapshot '{value}'", value, code=1)
    run("ls trial", prints="plan.lock")
    on(4, "test ! -e /etc/chorus-launch -a ! -e /opt/chorus-launch/current")

    cause = "node0 does not start (its process has exited); its last output: error:"
    run(f"{boot} -- -logfolder /opt/closed", cause, code=1)
    new_volume(4, "/var/lib/chorus/node0")
    on(4, "touch /var/lib/chorus/node0/kept")
    run(boot, "-yes", code=2)
    run(f"{boot} -yes")
    on(4, "ls /var/lib/chorus/node0.failed-*/kept")
    run("Client cluster shutdown -dir trial -yes")
    on(4, "rm -r /etc/chorus-launch /etc/systemd/system/chorus@.service")


@step
def first_write(world):
    new_volume(1, "/var/lib/chorus/node1")
    write_bucket_key("chorus-secret")
    guide("boot 3 -on systemd")
    guide("admit shop")
    guide("kcat -F")
    tool("admit billing -role writer -prefix billing. -consume shop.orders")
    run("Client subscribe shop.orders -consumer billing.worker -count 1 -keyring billing-keys")
    run("Client subscribe shop.orders -consumer shop.worker -count 1 -keyring billing-keys", "may not act", code=1)
    run("Client publish shop.orders forged -keyring billing-keys", "but not publish", code=1)
    run("export CHORUS_KEYRING=prod/keys && Client status")

    on(0, "stat -c %a /etc/chorus-launch/logger.env", prints="600")
    run("grep chorus-secret prod/plan", code=1)
    for number in range(3):
        on(number, "journalctl | grep chorus-secret", code=1)
    secrets = "keys/node1.key_secret keys/server.key_secret tls/host1.pem"
    on(1, "cd /etc/chorus-launch && grep -rlE 'secret|PRIVATE' | sort | xargs", prints=secrets)
    run("ssh deploy@host1 ls /etc/chorus-launch", "Permission denied", code=2)
    on(0, "systemd-analyze verify --man=no chorus@node0.service chorus-logger@log0.service 2>&1 | grep chorus", code=1)

    # From here on, the invariants apply to the cluster.
    prod.servers = dict(zip(["node0", "node1", "node2"], world.machines, strict=False), log0=world.machines[0])
    world.clusters.append(prod)
    procedures.admit_application(world, prod)
    run('CHORUS_KEYRING=prod-app begin_counting "$(Client cluster client-url -dir prod)"')


@step
def refusals(_):
    tool("kill 1", "-yes", code=2)
    tool("remove 2", "-yes", code=2)
    run("CHORUS_YES=true Client cluster shutdown -dir prod", "-yes", code=2)
    tool("upgrade -unset history", "drops the flags", code=2)
    run("cp prod/plan plan.before")
    tool("upgrade -set logger-nice=high", "log0 on root@host0 would not start", code=1)
    run("cmp prod/plan plan.before")
    tool("launch 3 -host root@host1", "fail together", code=2)
    tool("launch 1 -host root@host3", "members replace node1", code=1)


@step
def revocation(world):
    run("cp -a prod stale && mv shop-keys moved-keys")
    run(f"{TRY_KEYRING} works moved-keys shop.")
    guide("access revoke shop")
    run(f"{TRY_KEYRING} refused moved-keys shop.")
    prod.revoked.append(procedures.token_of("moved"))

    run("Client cluster push -dir stale", "out of date", code=1)
    run("Client cluster shutdown -dir stale -yes", "out of date", code=1)
    run("mv prod/keys current-keys && cp -a stale/keys prod")
    tool("push", "out of date", code=1)
    run("cp current-keys/revisions prod/keys")
    tool("push", "shop.revoked", code=1)
    run("rm -r prod/keys && mv current-keys prod/keys")
    for address in prod.http_addresses():
        run(f"http_status moved-keys {address}", prints="401")

    with unplugged(world.machines[0]):
        tool("admit late -role reader", "cannot reach root@host0", code=1)
        run("http_status late-keys host2:18002", prints="200")
    tool("admit late")
    run("http_status late-keys host0:18000", prints="200")


@step
def new_certificates(world):
    procedures.renew_certificates(world, prod)


@step
def interrupted_upgrade(_):
    make_next_release()
    run("next/bin/Client cluster upgrade -dir prod -programs next/bin >upgrading &")
    run("wait_for 600 grep -q restarting upgrading && kill -KILL $! && ! wait $!")

    # The Logger goes first, unless a node is in trouble.
    number = 2 if "restarting node1" in Path("upgrading").read_text() else 1
    process = property_of(number, f"chorus@node{number}", "MainPID")
    tool(f"kill {number} -yes")
    run_soon(f"ssh root@host{number} systemctl show --value -p MainPID chorus@node{number} | grep -vxE '0|{process}'")
    tool(f"launch {number}")
    expect(not runs_next(number, f"node{number}"), "a node keeps its program over a crash")

    guide("upgrade -dir prod -programs")
    for number in range(3):
        expect(runs_next(number, f"node{number}"), f"node{number} runs the new program")


@step
def lost_machine(world):
    lost, new = world.machines[0], world.machines[3]
    procedures.leave(world, prod, lost)
    with unplugged(lost):
        run_soon("Client members replace node0")
        guide("members replace node0")
        prod.servers.update(node0=new, log0=new)
        await_voters(3, seconds=0)
        expect(runs_next(3, "node0"), "the new machine has the cluster's programs")

        # The application's folder still begins with the lost machine.
        run("(cd prod-app && timeout 120 kcat -F librdkafka.properties -t shop.orders -C -e -q)", prints="tea")
        run(f"{TRY_KEYRING} works prod-app shop.")
        procedures.hand_out(world, prod)
        run("grep host3 prod-app/addresses.json")
        procedures.await_certificates(prod)
    # Its servers still run, and must not disturb the following steps.
    on(0, "systemctl restart --no-block chorus-logger@log0")


@step
def fourth_node(world):
    launch, _ = commands_of(GUIDE, "launch 3 -dir")
    run(launch)
    prod.servers["node3"] = world.machines[4]
    programs = "readlink /opt/chorus-launch/current"
    expect(on(4, programs) == on(1, programs), "host4 has given up the programs of its earlier cluster")


@step
def three_nodes_again(world):
    _, remove = commands_of(GUIDE, "launch 3 -dir")
    procedures.leave(world, prod, prod.servers["node3"])
    run(remove)
    del prod.servers["node3"]
    on(4, "systemctl is-enabled chorus@node3", code=1)
    on(1, "test ! -e /etc/chorus-launch/keys/trusted/node3.key")
    tool("launch 3 -host root@host4", "has an earlier node3", code=1)


@step
def bucket_key_breaks(_):
    # The rules are the shipped ones, but do not wait for minutes.
    run("sed -i 's/ for: .*/ for: 1s/' prod/prometheus/alerts.yml")
    run(r"sed -i 's/  scrape_interval: .*/&\n  evaluation_interval: 5s/' prod/prometheus/prometheus.yml")
    run(f"{block(GUIDE, 'prometheus --config').strip()} &")
    await_in_prometheus('sum(up) == 4 and sum(up{role="logger"}) == 1')
    await_in_prometheus("chorus_bucket_impaired == 0")

    run("kill $(cat minio.pid) && tail --pid $(cat minio.pid) -f /dev/null && start_minio another-secret")
    await_in_prometheus('ALERTS{alertname="ChorusBucketLags",alertstate="firing"}')
    Path("half.env").write_text("AWS_ACCESS_KEY_ID=half-a-key\nAWS_SECRET_ACCESS_KEY=\n")
    tool("upgrade -logger-env half.env", "incomplete key", code=1)
    run("grep half-a-key prod/logger.env", code=1)

    write_bucket_key("another-secret")
    since = on(1, "date +@%s")
    guide("upgrade -dir prod -logger-env")
    for number in (1, 2, 3):
        journal = on(number, f"journalctl --since {since} --unit 'chorus*'", "Deactivated successfully")
        expect("Main process exited" not in journal, f"the servers of host{number} stop with exit code 0")
    await_in_prometheus("chorus_bucket_impaired == 0")


@step
def lost_folder(world):
    Path("hosts.txt").write_text("root@host3\nroot@host1\ndeploy@host2\n")
    run("rm prod/logger.env")
    tool("push")
    on(3, "grep -q AWS_SECRET /etc/chorus-launch/logger.env")
    run("rm -r prod/keys")
    tool("push", "would shut out", code=1)
    run("rm -r prod")
    tool("boot 3 -on systemd:hosts.txt", "was not started from", code=1)

    on(1, "echo 'printf Welcome' >/etc/ssh/sshrc")
    procedures.collect(world, prod, world.machines[1])
    run("end_counting")


@step
def restore_from_the_bucket(world):
    count = run("Client get $counter").output
    guide("shutdown -dir prod")
    procedures.prepare_source(world, prod)
    tool("shutdown -yes")
    for number in (1, 2, 3):
        on(number, "find /var/lib/chorus -mindepth 2 -delete")
    guide("mv prod/plan")
    run("Client get $counter -keyring prod-app", prints=count)


@step
def hand_over(world):
    procedures.hand_over(world, prod)


@step
def new_address(world):
    machine = world.machines[1]
    machine.has_name = False
    procedures.announce_address(world, prod, machine)
    tool("push", "Run admit app")
    procedures.hand_out(world, prod)
    procedures.await_certificates(prod)
