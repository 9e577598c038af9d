"""The procedures of docs/production.md. Each takes the world and a cluster; `when` says to which ones it applies."""

import json
import re
import shlex
import shutil
from pathlib import Path

import invariants
from machines import Violation, wait_until
from terminal import PROGRAMS, expect, run, run_soon
from world import Cluster, Recording

# All machines share this one's processors.
FLAGS = ["-history", "-election", "2000", "-heartbeat", "200"]
BUCKET = "s3://chorus/shop"
CLUSTERS_MAX = 3
STEPS = []


def when(applies, weight=1):
    def register(step):
        STEPS.append((step, applies, weight))
        return step

    return register


def unit_of(server):
    return f"{'chorus' if server.startswith('node') else 'chorus-logger'}@{server}"


def token_of(caller):
    return Path(f"{caller}-keys/token").read_text().strip()


def forget_recordings_on(world, machine):
    for cluster in world.living:
        if cluster.recording and cluster.recording.machine is machine:
            cluster.recording.is_current = False
            cluster.oldest = cluster.trimmed


def free(world, machine):
    machine.start()
    units = "$(ls /etc/systemd/system/multi-user.target.wants | grep ^chorus)"
    world.ssh(
        machine,
        f"for unit in {units}; do systemctl disable --now $unit; done; rm -rf /etc/chorus-* "
        f"/etc/systemd/system/chorus*; [ ! -e /var/lib/chorus ] || mv /var/lib/chorus /var/lib/{world.new_name('old')}",
    )
    forget_recordings_on(world, machine)
    world.leftovers.remove(machine)


def take_machines(world, count):
    """Prefers those that other clusters have used."""
    unused = world.unused()
    world.random.shuffle(unused)
    taken = sorted(unused, key=lambda machine: machine not in world.leftovers)[:count]
    for machine in taken:
        if machine in world.leftovers:
            free(world, machine)
        machine.start()
        machine.borrow_programs(world.machines)
    return taken


def leave(world, cluster, machine):
    """Notes that a machine no longer belongs to a cluster."""
    for server in cluster.servers_on(machine):
        for content in machine.files(f"etc/chorus-launch/keys/{server}.key").values():
            cluster.left_keys[invariants.public_key_in(content.decode())] = f"the former {server} on {machine.name}"
    world.leftovers.append(machine)


def boot_on(world, cluster, machines, size, has_logger, *options):
    cluster.servers = {f"node{number}": machines[number] for number in range(size)}
    hosts = f"{cluster.name}.txt"
    Path(hosts).write_text("".join(f"{machine.line}\n" for machine in machines))
    world.say(f"printf '%s\\n' {' '.join(repr(machine.line) for machine in machines)} >{hosts}")
    options = [size, "-on", f"systemd:{hosts}", "-programs", PROGRAMS, "-yes", "-wait", 300, *options]
    flags = list(FLAGS)
    if has_logger:
        cluster.servers["log0"] = machines[size % len(machines)]
        options += ["-loggers", 1]
    if has_logger and cluster.has_bucket:
        options += ["-logger-env", "bucket.env"]
        flags += ["-bucket", BUCKET, "-bucket-every", "500ms"]
    outcome = world.try_tool(cluster, "boot", *options, "--", *flags, may_interrupt=True)
    if outcome.code != 0 and "without options continues it" in outcome.text:
        outcome = world.try_tool(cluster, "boot", size, "-wait", 300)
    if outcome.code != 0:
        raise Violation(f"advice works: boot ends with {outcome.code}: {outcome.text}")
    cluster.is_running = True
    cluster.is_pushed = True
    return outcome


def found(world, size, has_logger):
    cluster = Cluster(world.new_name("c"), {}, has_bucket=has_logger and world.random.random() < 0.4)
    is_logger_apart = has_logger and len(world.unused()) > size and world.random.random() < 0.5
    machines = take_machines(world, size + is_logger_apart)
    world.clusters.append(cluster)
    if world.random.random() < 0.5:
        # As for a volume. Root's umask decides who can pass its parent.
        world.ssh(machines[0], "mkdir -p /var/lib/chorus/node0")
    boot_on(world, cluster, machines, size, has_logger)
    admit_application(world, cluster)
    return cluster


def admit_application(world, cluster):
    world.tool(cluster, "admit", "app", "-role", "writer", "-out", cluster.application)
    write(world, cluster)


def hand_out(world, cluster):
    """Brings the application's folder up to date, if a push says that it is not."""
    outcome = world.try_tool(cluster, "push", "-wait", 5)
    if advice := re.search(r"Run admit (app -out \S+),", outcome.text):
        push(world, cluster, "admit", *advice[1].split())
    else:
        push(world, cluster)


def accept_loss(cluster, outcome):
    # The owner's bucket also receives the recordings of its guests.
    has_bucket = cluster.has_bucket or (cluster.recording and cluster.recording.owner.has_bucket)
    if cluster.oldest < cluster.trimmed and not has_bucket and "trimmed" not in outcome.text:
        raise Violation(f"nothing is lost without a word: the history of {cluster.name} is gone after: {outcome.text}")
    cluster.oldest = cluster.trimmed


@when(lambda world, cluster: cluster is world.living[0] and len(world.living) < CLUSTERS_MAX and world.unused(), 3)
def boot_another(world, _):
    size = world.random.choice([1, 3]) if len(world.unused()) > 3 else 1
    found(world, size, has_logger=all(cluster.logger is None for cluster in world.living))


@when(lambda world, cluster: cluster.has_majority, 3)
def write(world, cluster):
    options = ["-keyring", cluster.application, "-timeout", 120]
    key = world.new_name("key")
    world.client("set", key, f"value-of-{key}", *options)
    cluster.values[key] = f"value-of-{key}"
    messages = [f"m{offset}" for offset in range(cluster.published, cluster.published + 3)]
    world.client("publish", "orders", *options, text="".join(f"{message}\n" for message in messages))
    cluster.published += len(messages)


@when(lambda world, cluster: cluster.is_whole and cluster.is_recorded, 2)
def trim(world, cluster):
    write(world, cluster)
    world.client("wait", "-lag", 0, "-time", 180, *cluster.keyring)
    world.client("topic", "trim", "orders", "-before", "end", *cluster.keyring, "-timeout", 120)
    cluster.trimmed = cluster.published


@when(lambda world, cluster: cluster.is_running, 2)
def push(world, cluster, verb="push", *words):
    """Returns whether it has succeeded, which it must if all machines are there."""
    is_served = cluster.recording is None or cluster.is_recorded
    is_sure = cluster.is_reachable and is_served
    outcome = world.try_tool(cluster, verb, *words, "-wait", 120 if is_sure else 5, may_interrupt=is_sure)
    if outcome.code != 0 and (is_sure or outcome.code != 1):
        raise Violation(f"advice works: {verb} ends with {outcome.code}: {outcome.text}")
    cluster.is_pushed = outcome.code == 0
    return cluster.is_pushed


@when(lambda world, cluster: cluster.is_running, 2)
def admit(world, cluster):
    caller = world.new_name("caller")
    push(world, cluster, "admit", caller, "-role", "reader", "-out", f"{caller}-keys")
    cluster.callers.append(caller)


@when(lambda world, cluster: cluster.is_running and cluster.callers, 6)
def revoke(world, cluster):
    caller = cluster.callers.pop()
    world.client("access", "revoke", caller, *cluster.keyring)
    if push(world, cluster):
        cluster.revoked.append(token_of(caller))


@when(lambda world, cluster: cluster.is_whole)
def upgrade(world, cluster):
    world.tool(cluster, "upgrade", "-set", f"snapshot={world.random.randrange(64, 128)}M", "-wait", 300)


@when(lambda world, cluster: cluster.is_whole and (cluster.recording is None or cluster.is_recorded))
def hand_over(world, cluster):
    former = shutil.copytree(f"{cluster.name}/keys", world.new_name("former"))
    if "revoked" in world.guide(cluster, "access rotate").text:
        raise Violation("success is true: a push that has succeeded speaks of a revoked key")
    hand_out(world, cluster)
    if cluster.recording:
        attach_to(world, cluster, cluster.recording.owner)
    world.guide(cluster, "rm prod/keys/trusted/")

    # The cluster's public key is no secret.
    shutil.copy(f"{cluster.name}/keys/server.key", former)
    for key in filter(None, ["client", cluster.nodes[0], cluster.logger]):
        if world.ask("get", next(iter(cluster.values)), "-keyring", former, "-as", key, "-timeout", 5).code == 0:
            raise Violation(f"access ends: the former operator of {cluster.name} reads as {key}")
    write(world, cluster)


def await_certificates(cluster):
    """Each server has the certificate of the launch folder, and a strict client accepts it."""
    for name, machine in cluster.servers.items():
        check = f"-CAfile {cluster.application}/ca.crt -x509_strict -verify_return_error"
        check += f" -verify_{'hostname' if machine.has_name else 'ip'} {machine.host}"
        served = f"openssl s_client -connect {cluster.http_address_of(name)} {check} | openssl x509 -serial -noout"
        run_soon(served, prints=run(f"openssl x509 -serial -noout -in {cluster.name}/tls/{machine.host}.pem").output)


def can_push(cluster):
    return cluster.is_reachable and (cluster.recording is None or cluster.is_recorded)


@when(lambda world, cluster: can_push(cluster))
def renew_certificates(world, cluster):
    def look():
        return [
            (
                Path(cluster.name, "tls", f"{machine.host}.pem").read_text(),
                machine.run(f"systemctl show -p MainPID {unit_of(name)}").stdout,
            )
            for name, machine in cluster.servers.items()
        ]

    before = look()
    world.guide(cluster, "push -dir prod -renew")
    await_certificates(cluster)
    for (old_certificate, old_process), (certificate, process) in zip(before, look(), strict=True):
        expect(certificate != old_certificate, "every machine has a new certificate")
        expect(process == old_process, "a push leaves the servers running")


@when(lambda world, cluster: cluster.is_whole)
def shut_down(world, cluster):
    before = invariants.settings_of(world, cluster.name)
    if world.try_tool(cluster, "shutdown").code != 2 or invariants.settings_of(world, cluster.name) != before:
        raise Violation("advice works: shutdown without -yes is not refused, or changes something")
    world.tool(cluster, "shutdown", "-yes")
    cluster.is_running = False


@when(lambda world, cluster: not cluster.is_running and all(machine.is_on for machine in cluster.machines), 8)
def boot_again(world, cluster):
    world.tool(cluster, "boot", len(cluster.nodes), "-wait", 300)
    cluster.is_running = True


@when(lambda world, cluster: len(world.living) > 1 and all(machine.is_on for machine in cluster.machines))
def retire(world, cluster):
    world.tool(cluster, "shutdown", "-yes")
    cluster.is_running = False
    cluster.is_retired = True
    world.leftovers += cluster.machines
    cluster.servers = {}
    if cluster.recording and cluster.recording.owner.is_whole:
        owner = cluster.recording.owner
        if cluster.recording.machine is owner.servers.get(owner.logger):
            # This is how a removal leaves the Logger if it is killed in the middle of the restart.
            world.ssh(cluster.recording.machine, f"systemctl stop chorus-logger@{owner.logger}")
        remove(world, owner, f"{cluster.name}-{owner.logger}")


def owner_for(world, guest):
    if guest.recording:
        owners = [guest.recording.owner] if guest.recording.owner.logger else []
    else:
        owners = [cluster for cluster in world.living if cluster.logger and guest.logger is None]
    return next((owner for owner in owners if owner.is_whole and guest.is_whole), None)


def attach_to(world, guest, owner):
    machine = owner.servers[owner.logger]
    guest.recording = guest.recording or Recording(owner, machine, "", is_current=False)
    outcome = world.try_with_consent(guest, "attach", owner.logger, "-of", owner.name, "-yes", "-wait", 300, "-o", "json")
    if outcome.code != 0:
        raise Violation(f"advice works: attach ends with {outcome.code}: {outcome.text}")
    if not guest.recording.is_current and "earlier cluster" in outcome.text:
        guest.oldest = guest.trimmed
    if guest.recording.machine is not machine:
        accept_loss(guest, outcome)
    guest.recording = Recording(owner, machine, json.loads(outcome.output)["http"].removeprefix("https://"))


@when(lambda world, cluster: not cluster.is_recorded and owner_for(world, cluster), 6)
def attach(world, cluster):
    attach_to(world, cluster, owner_for(world, cluster))


def remove(world, cluster, name, *options):
    outcome = world.try_with_consent(cluster, "remove", name, *options, "-yes", "-wait", 300)
    # A command that was killed at its very end has left nothing to remove.
    if outcome.code != 0 and not re.search("there is no |no Logger of .* is attached", outcome.text):
        raise Violation(f"advice works: remove ends with {outcome.code}: {outcome.text}")
    return outcome


def can_detach(guest):
    owner = guest.recording.owner
    return guest.is_whole and (owner.is_whole or guest.recording.machine not in owner.machines)


@when(lambda world, cluster: cluster.recording and can_detach(cluster))
def detach(world, cluster):
    recording = cluster.recording
    name = re.search(r"^attachment=\( '([^']*)'", Path(cluster.name, "plan").read_text(), re.MULTILINE)
    if name is None:
        raise Violation(f"success is true: the plan of {cluster.name} has forgotten its recording")
    is_hosted = recording.machine in recording.owner.machines
    outcome = remove(world, cluster, name[1], *(["-of", recording.owner.name] if is_hosted else []))
    if not cluster.is_recorded:
        cluster.oldest = cluster.trimmed
    accept_loss(cluster, outcome)
    cluster.recording = None


def give_up(world, cluster, server):
    """Tells the cluster that the data of a server is gone, which it refuses while it has recently heard from it."""
    words = ["members", "replace" if server in cluster.nodes else "remove", server, *cluster.keyring]
    if server not in cluster.nodes:
        words.append("-i-accept-data-loss")
    world.say(f"Client {' '.join(words)}")
    wait_until(lambda: (outcome := world.ask(*words, "-timeout", 30)).code != 0 and f"advice works: {outcome.text}")


def replaceable(world, cluster):
    """The machines whose loss the cluster survives."""
    if not cluster.is_running or cluster.has_silent_recorder:
        return []
    down = [machine for machine in cluster.machines if not machine.is_on]
    return [
        machine
        for machine in down or cluster.machines
        if len(down) <= 1 and (len(cluster.nodes) >= 3 or cluster.servers_on(machine) == [cluster.logger])
    ]


def relaunch(world, cluster, machine, new_machine):
    lost = cluster.servers_on(machine)
    # While the Logger is a member, the node may hold the last copy of what that lacks.
    for server in sorted(lost, key=lambda one: one in cluster.nodes):
        give_up(world, cluster, server)
    for server in lost:
        cluster.servers[server] = new_machine
        world.tool(cluster, "launch", server, *(["-host", new_machine.line] * (new_machine != machine)), "-wait", 300)
        if server == cluster.logger:
            cluster.oldest = cluster.trimmed
    world.client("wait", "-voters", len(cluster.nodes), "-time", 300, *cluster.keyring)


@when(replaceable, 2)
def replace_disk(world, cluster):
    machine = world.random.choice(replaceable(world, cluster))
    world.say(f"# {machine.name} gets a new disk")
    machine.erase()
    machine.start()
    forget_recordings_on(world, machine)
    relaunch(world, cluster, machine, machine)


def movable(world, cluster):
    # The guests of a Logger must be removed first, and need a leader for that.
    can_leave = all(guest.is_whole for guest in world.guests_of(cluster))
    machines = replaceable(world, cluster) if world.unused() else []
    return [machine for machine in machines if can_leave or cluster.logger not in cluster.servers_on(machine)]


def remove_guests(world, owner):
    for guest in world.guests_of(owner):
        if guest.recording.machine in owner.machines:
            remove(world, guest, f"{guest.name}-{owner.logger}", "-of", owner.name)
            guest.recording = None
            guest.oldest = guest.trimmed
    for name in re.findall(r"^guest=\( '([^']*)'", Path(owner.name, "plan").read_text(), re.MULTILINE):
        remove(world, owner, name)


@when(movable, 2)
def replace_machine(world, cluster):
    machine = world.random.choice(movable(world, cluster))
    (new_machine,) = take_machines(world, 1)
    world.say(f"# {machine.name} is lost")
    machine.cut_power()
    if cluster.logger in cluster.servers_on(machine):
        remove_guests(world, cluster)
    leave(world, cluster, machine)
    relaunch(world, cluster, machine, new_machine)
    hand_out(world, cluster)


def has_no_guests(world, cluster):
    return not world.guests_of(cluster) and "guest=" not in Path(cluster.name, "plan").read_text()


@when(lambda world, one: one.is_whole and one.logger and has_no_guests(world, one) and world.unused(), 3)
def move_logger(world, cluster):
    old = cluster.logger
    new = f"log{int(old.removeprefix('log')) + 1}"
    (machine,) = take_machines(world, 1)
    world.tool(cluster, "launch", new, "-host", machine.line, "-wait", 300)
    world.client("wait", "-lag", "5s", "-time", 300, *cluster.keyring)
    remove(world, cluster, old)
    if cluster.servers_on(cluster.servers[old]) == [old]:
        leave(world, cluster, cluster.servers[old])
    del cluster.servers[old]
    cluster.servers[new] = machine


@when(lambda world, one: one.is_whole and one.is_reachable and not one.has_silent_recorder and world.unused())
def move_node(world, cluster):
    """Adds a node and removes another. The application's folder is updated only if the tool insists."""
    old = world.random.choice(cluster.nodes)
    number = 1 + max(int(node.removeprefix("node")) for node in cluster.nodes)
    (machine,) = take_machines(world, 1)
    world.tool(cluster, "launch", number, "-host", machine.line, "-wait", 300)
    cluster.servers[f"node{number}"] = machine
    world.client("wait", "-voters", len(cluster.nodes), "-time", 300, *cluster.keyring)
    if len(cluster.nodes) == 2:
        # The tool names one application at a time that would be cut off.
        for _ in ["app", *cluster.callers]:
            outcome = world.try_tool(cluster, "remove", old, "-yes", "-wait", 300)
            if not (advice := re.search(r"cut off\. Run admit (\S+ -out \S+),", outcome.text)):
                break
            push(world, cluster, "admit", *advice[1].split())
    remove(world, cluster, old)
    if cluster.servers_on(cluster.servers[old]) == [old]:
        leave(world, cluster, cluster.servers[old])
    del cluster.servers[old]
    wait_until(lambda: invariants.find_loss(world, cluster))
    hand_out(world, cluster)


def announce_address(world, cluster, machine):
    server = cluster.servers_on(machine)[0].removeprefix("node")
    changes = [("launch 1", f"launch {server}"), ("'root@host1 10.0.0.11'", shlex.quote(machine.line))]
    world.guide(cluster, "launch 1 -dir prod -host", changes)


@when(lambda world, cluster: cluster.is_whole and has_no_guests(world, cluster))
def change_address(world, cluster):
    of_nodes = {cluster.servers[node] for node in cluster.nodes}
    machines = world.random.sample(cluster.machines, world.random.choice([1, len(of_nodes), len(cluster.machines)]))
    for machine in machines:
        address = f"10.0.0.{100 + int(world.new_name(''))}"
        world.say(f"# {machine.name} now has the address {address}")
        machine.change_address(address)
    for machine in machines:
        announce_address(world, cluster, machine)
    hand_out(world, cluster)
    if cluster.recording and of_nodes <= set(machines):
        cluster.recording.is_current = False
        if owner := owner_for(world, cluster):
            attach_to(world, cluster, owner)


@when(lambda world, cluster: can_push(cluster))
def collect(world, cluster, machine=None):
    world.say(f"rm -r {cluster.name}")
    shutil.rmtree(cluster.name, ignore_errors=True)
    cluster.copies.clear()
    machine = machine or world.random.choice(cluster.machines)
    outcome = world.try_guide(cluster, "cluster collect", [("root@host1", shlex.quote(machine.line))])
    if "was interrupted, run push" in outcome.text:
        world.tool(cluster, "push", "-wait", 120)
    elif outcome.code != 0:
        raise Violation(f"advice works: collect ends with {outcome.code}: {outcome.text}")
    wait_until(lambda: invariants.find_untruth(world, cluster))
    world.tool(cluster, "admit", "app", "-out", cluster.application, "-wait", 120)
    renew_certificates(world, cluster)


def find_upload_lag(world, cluster):
    status = world.ask("status", *cluster.keyring).text
    commit = re.search(r"^\S+ +leader +\d+ +(\d+)", status, re.MULTILINE)
    uploaded = re.search(r"restorable up to.* (\d+)$", status, re.MULTILINE)
    return not (commit and uploaded and int(uploaded[1]) >= int(commit[1])) and f"the bucket lags: {status}"


@when(lambda world, cluster: cluster.is_whole and world.unused() and has_no_guests(world, cluster))
def abandon_restore(world, cluster):
    world.tool(cluster, "shutdown", "-yes")
    (machine,) = take_machines(world, 1)
    world.say(f"mv {cluster.name}/plan {cluster.name}/plan.old; mkdir -p empty; echo '{machine.line}' >spare.txt")
    Path(cluster.name, "plan").replace(Path(cluster.name, "plan.old"))
    Path("empty").mkdir(exist_ok=True)
    Path("spare.txt").write_text(f"{machine.line}\n")
    outcome = world.try_tool(cluster, "boot", 1, "-on", "systemd:spare.txt", "-programs", PROGRAMS, "-from", "empty")
    if outcome.code == 0 or "erase" in outcome.text.lower():
        raise Violation(f"nothing is lost without a word: a restore of no backup says: {outcome.text}")
    world.say(f"# {machine.name} is erased")
    machine.erase()
    machine.start()
    world.say(f"mv {cluster.name}/plan.old {cluster.name}/plan")
    Path(cluster.name, "plan.old").replace(Path(cluster.name, "plan"))
    world.tool(cluster, "boot", len(cluster.nodes), "-wait", 300)


def can_restore(world, cluster):
    # The Logger of a restored cluster is log0, under which its guests would have other names.
    keeps_names = cluster.logger == "log0" or has_no_guests(world, cluster)
    return cluster.is_whole and keeps_names and (cluster.logger is None or cluster.is_recorded)


def prepare_source(world, cluster):
    """Returns what a restore reads; None for the Logger's folder, which is copied when the cluster has ended."""
    if cluster.is_recorded:
        trim(world, cluster)
    if cluster.has_bucket:
        wait_until(lambda: find_upload_lag(world, cluster))
        return BUCKET
    if cluster.logger:
        world.client("wait", "-lag", 0, "-time", 180, *cluster.keyring)
        return None
    source = world.new_name("backup")
    world.client("backup", "-out", source, *cluster.keyring, "-timeout", 120)
    return source


def copy_recording(world, cluster):
    machine = cluster.servers[cluster.logger]
    folder = f"var/lib/chorus/{cluster.logger}/{cluster.logger}"
    copy = world.new_name("recording")
    world.say(f"cp -r {machine.name}:/{folder} {copy}")
    shutil.copytree(machine.root / folder, copy)
    return copy


@when(can_restore, 2)
def restore(world, cluster, mishap=lambda: None):
    source = prepare_source(world, cluster)
    mishap()
    size = len(cluster.nodes)
    has_logger = cluster.logger is not None
    if len(world.unused()) >= size and world.random.random() < 0.5:
        machines = take_machines(world, size)
        for machine in cluster.machines:
            world.say(f"# {machine.name} is lost")
            machine.cut_power()
            leave(world, cluster, machine)
        source = source or copy_recording(world, cluster)
    else:
        world.tool(cluster, "shutdown", "-yes")
        source = source or copy_recording(world, cluster)
        machines = cluster.machines
        for machine in machines:
            # A removed server has left its data too.
            for server in sorted(path.name for path in machine.root.glob("var/lib/chorus/*") if path.is_dir()):
                aside = f"/var/lib/{world.new_name('old')}"
                world.ssh(
                    machine,
                    f"mkdir {aside} && cd /var/lib/chorus/{server} && for file in $(ls -A); do "
                    f"[ -d /etc/chorus-guests/${{file%%.*}} ] || mv $file {aside}; done",
                )
    world.say(f"mv {cluster.name}/plan {cluster.name}/plan.old")
    Path(cluster.name, "plan").replace(Path(cluster.name, "plan.old"))
    for guest in [cluster, *world.guests_of(cluster)]:
        if guest.recording:
            guest.recording.is_current = False
    outcome = boot_on(world, cluster, machines, size, has_logger, "-from", source)
    if not has_logger:
        accept_loss(cluster, outcome)
    if cluster.recording:
        cluster.recording.is_member = False
        cluster.has_outlived_recording = True
        if "attach" not in outcome.text:
            raise Violation(f"success is true: boot does not say that the recording has ended: {outcome.text}")
    hand_out(world, cluster)
