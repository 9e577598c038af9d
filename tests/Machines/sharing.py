"""A fixed walk through "One Logger for two clusters" of the guide: kv owns log0 on host0, and disk is its guest."""

import re
import shutil
from pathlib import Path

from invariants import http_status
from machines import wait_until
from terminal import Terminal, expect

ATTACH = "Client cluster attach log0 -of kv -dir disk -yes"
RECORDINGS = "/var/lib/chorus/log0"
# The transfer ports of the two recordings. Those for HTTP are 4,000 higher.
PORTS = {"kv": 14500, "disk": 14501}


def count_keys(terminal, cluster, keyring, flags=""):
    """The keys that Recovery finds in the recording of a cluster; None if it is refused."""
    outcome = terminal.attempt(f"timeout 60 Recovery -recov host0:{PORTS[cluster]} -keyring {keyring} {flags}")
    found = re.search(r"^keys +(\d+)$", outcome.text, re.MULTILINE)
    return int(found[1]) if found else None


def await_keys(terminal, **counts):
    def find_problem():
        found = {cluster: count_keys(terminal, cluster, f"{cluster}/keys") for cluster in counts}
        return found != counts and f"the recordings have {found} keys instead of {counts}"

    wait_until(find_problem)


def status_at(cluster, caller):
    token = Path(caller, "token").read_text().strip()
    return http_status(f"host0:{PORTS[cluster] + 4000}", token, f"{cluster}/tls/ca.crt", path="status")


def logger_process(terminal):
    return terminal.on(0, "systemctl show --value -p MainPID chorus-logger@log0")


def recordings(terminal):
    """Their folders, without the times in the names of those that were set aside."""
    return [re.sub(r"-[0-9.-]+$", "", name) for name in terminal.on(0, f"ls {RECORDINGS}").split()]


def boot_and_attach(terminal):
    terminal.start_machines(6)
    Path("kv.txt").write_text("root@host0\nroot@host1\nroot@host2\n")
    Path("disk.txt").write_text("root@host3\nroot@host4\nroot@host5\n")
    terminal.guide("systemd:kv.txt")
    terminal.run(ATTACH.removesuffix(" -yes"), "root on root@host0", code=2)
    terminal.guide("cluster attach")
    await_keys(terminal, kv=1, disk=1)


def each_recording_admits_only_its_own_callers(terminal):
    process = logger_process(terminal)
    for cluster in PORTS:
        terminal.run(f"Client cluster admit audit -dir {cluster} -role reader -out {cluster}-audit")
    for own, other in (("kv", "disk"), ("disk", "kv")):
        # The public key of a cluster is no secret.
        mixed = shutil.copytree(f"{other}/keys", f"mixed-{other}")
        shutil.copy(f"{own}/keys/server.key", mixed)
        for key in ("client", "node0"):
            expect(count_keys(terminal, own, mixed, f"-as {key}") is None, f"{own} refuses the key {key} of {other}")
        expect(status_at(own, f"{other}-audit") == 401, f"{own} refuses a token of {other}")
        expect(status_at(own, f"{own}-audit") == 200, f"{own} admits its own token")
    expect(count_keys(terminal, "disk", "disk-audit") == 1, "the guest's reader is admitted")

    terminal.run("Client access revoke audit -keyring disk/keys")
    expect("disk-log0" in terminal.run("Client cluster push -dir disk").output, "the push reaches the Logger")
    expect(count_keys(terminal, "kv", "kv-audit") == 1, "the owner's reader is still admitted")
    expect(count_keys(terminal, "disk", "disk-audit") is None, "the guest's reader is refused")
    expect(status_at("disk", "disk-audit") == 401, "its token is refused")
    expect(logger_process(terminal) == process, "a push leaves the Logger running")


def guest_is_restored_from_its_recording(terminal):
    terminal.run("Client cluster shutdown -dir disk -yes")
    for number in (3, 4, 5):
        terminal.on(number, "mv /var/lib/chorus /var/lib/before-restore")
    terminal.guide("-from disk-log0")
    expect(terminal.run("Client get 7 -keyring disk/keys").output.startswith("seven"), "the restored guest has its key")
    await_keys(terminal, kv=1, disk=1)
    expect("server=( 'log0'" not in Path("disk/plan").read_text(), "the guest has no Logger of its own")
    expect(recordings(terminal) == ["disk-log0", "disk-log0.replaced", "log0"], "the former recording is set aside")
    terminal.on(0, f"rm -r {RECORDINGS}/disk-log0.replaced-*")


def each_cluster_changes_by_itself(terminal):
    process = logger_process(terminal)
    terminal.run("Recovery -recov host0:14500 -keyring disk/keys", "a Logger has other ports", code=3)
    terminal.run("Client cluster remove log0 -dir kv -yes", "First run remove disk-log0", code=1)
    terminal.run("Client cluster upgrade -dir disk -set slots=1000", "would not start", code=1)
    terminal.run("Client cluster upgrade -dir kv -set tls-client-ca=ca.pem", "while a Logger is shared", code=2)
    terminal.run("Client cluster add-group -dir kv", "cannot share a Logger", code=2)
    terminal.run("Client cluster shutdown -dir kv", "ends the recording disk-log0", code=2)
    terminal.run("Client cluster remove node0 -dir disk -yes")
    terminal.run("Client cluster remove 2 -dir disk -yes")
    terminal.run("Client cluster upgrade -dir disk")
    expect(logger_process(terminal) == process, "the guest leaves the Logger running")
    terminal.run("Client cluster upgrade -dir kv -kafka 9092 -set nice=3")
    terminal.run("Client set 8 eight -keyring disk/keys")
    await_keys(terminal, kv=1, disk=2)


def machine_of_another_cluster_counts_as_lost(terminal):
    """host3 gets two Loggers of kv, and then returns with the keys of disk."""
    list_files = "find /etc/chorus-launch -type f -exec cksum {} + | sort"
    terminal.on(3, "mv /etc/chorus-launch /opt/of-disk && rm -r /etc/systemd/system/chorus*")
    terminal.run("Client cluster launch log1 -dir kv -host root@host3")
    terminal.run("Client cluster launch log2 -dir kv -host root@host3")
    terminal.on(3, "rm -r /etc/chorus-launch && mv /opt/of-disk /etc/chorus-launch")
    terminal.on(3, "systemctl stop chorus-logger@log1 chorus-logger@log2")
    files = terminal.on(3, list_files)
    terminal.run("Client cluster shutdown -dir kv -yes", "host3 belongs to a cluster", code=1)
    terminal.run("Client cluster launch log1 -dir kv", "host3 belongs to a cluster", code=1)
    terminal.run("Client access revoke audit -keyring kv/keys")
    terminal.run("Client cluster push -dir kv", "The other servers have them", code=1)
    expect(count_keys(terminal, "kv", "kv-audit") is None, "the revocation has reached the other machines")
    terminal.run_soon("Client members remove log1 -keyring kv/keys")

    leave_first_machine_alone(terminal)

    terminal.run("Client cluster remove log2 -dir kv -yes", "log2 was removed; its data")
    terminal.run("Client cluster remove log1 -dir kv -yes")
    terminal.on(3, "systemctl is-enabled chorus-logger@log1 && systemctl is-enabled chorus-logger@log2")
    expect(terminal.on(3, list_files) == files, "the other cluster's machine is unchanged")


def leave_first_machine_alone(terminal):
    """Meanwhile the services of the first node and the shared Logger seem to be installed by hand."""
    process = logger_process(terminal)
    # Its node still runs, and must not lead without the new keys.
    terminal.run("Client members demote node0 -keyring kv/keys")
    terminal.on(0, "mv /etc/chorus-launch /etc/of-kv")
    terminal.run("Client cluster launch log1 -dir kv -host root@host1", "left alone")
    terminal.on(1, 'grep -rq "join. .host1:" /etc/systemd/system/chorus-logger@log1*')
    removal = terminal.run("Client cluster remove disk-log0 -of kv -dir disk -yes", "left alone")
    expect("disk-log0 was removed; its data" in removal.text, f"the removal says where the data is: {removal.text}")
    expect(logger_process(terminal) == process, "the other cluster's Logger was left running")
    terminal.on(0, "mv /etc/of-kv /etc/chorus-launch && systemctl stop chorus-logger@log0")
    terminal.run(ATTACH)


def restore_on_one_machine(terminal, cluster, number, options):
    Path("one.txt").write_text(f"root@host{number}\n")
    terminal.run(f"Client backup -out {cluster}-backup -keyring {cluster}/keys")
    terminal.run(f"Client cluster shutdown -dir {cluster} -yes")
    terminal.on(number, f"rm -rf /var/lib/chorus/node* {RECORDINGS}/log0")
    terminal.run(f"mv {cluster}/plan {cluster}/plan.old")
    terminal.run(f"Client cluster boot 1 -on systemd:one.txt -dir {cluster} -from {cluster}-backup {options}")
    terminal.run(ATTACH)


def each_is_restored_from_a_backup(terminal):
    restore_on_one_machine(terminal, "disk", 4, "-program DiskStorage -- -slots 10000")
    restore_on_one_machine(terminal, "kv", 0, "-loggers 1")
    expect(recordings(terminal) == ["disk-log0", "disk-log0.replaced", "log0"], "exactly one recording is set aside")
    terminal.run("Client set 9 nine -keyring disk/keys")
    terminal.run("Client set again yes -keyring kv/keys")
    await_keys(terminal, kv=2, disk=3)


def guest_leaves_and_returns(terminal):
    terminal.guide("remove disk-log0")
    await_keys(terminal, kv=2)
    terminal.on(0, "test ! -e /etc/chorus-guests/disk-log0")

    # Once the owner's plan has the guest, any start of the Logger opens the recording under that name. So an attach
    # that fails at the restart must already have moved the recording of another cluster away.
    recording = f"{RECORDINGS}/disk-log0"
    failing = "/usr/local/sbin/systemctl"
    terminal.on(0, f"mv {recording} {recording}.own && mv {recording}.replaced-* {recording}")
    terminal.on(0, f"""echo '[ "$1" != stop ] && exec /usr/bin/systemctl "$@"' >{failing} && chmod +x {failing}""")
    terminal.run(ATTACH, "a command failed", code=1)
    expect("\nguest=" in Path("kv/plan").read_text(), "the owner's plan has the guest")
    terminal.on(0, f"rm {failing} && test ! -e {recording} && mv {recording}.own {recording}")

    terminal.run(ATTACH)
    await_keys(terminal, kv=2, disk=3)


def guest_leaves_in_two_steps_and_the_logger_goes(terminal):
    terminal.run("Client cluster remove disk-log0 -dir kv -yes")
    terminal.run("Client cluster remove disk-log0 -dir disk -yes")
    terminal.run("Client cluster remove log0 -dir kv -yes")
    terminal.run("Client cluster upgrade -dir kv")
    for cluster in PORTS:
        members = terminal.run(f"Client members list -keyring {cluster}/keys").output
        expect("log0" not in members, f"{cluster} has no Logger: {members}")


def emptied_volume_is_no_missing_one(terminal):
    """The volume lies inside another one."""
    data = "/var/lib/chorus/node0"
    terminal.run("Client cluster shutdown -dir kv -yes")
    for folder in ("/var/lib/chorus", data):
        terminal.on(0, f"mkdir -p {folder} && mount -t tmpfs volume {folder} && mkdir -m 700 {folder}/lost+found")
    terminal.run("Client cluster boot 1 -dir kv", "found a new, empty cluster")
    terminal.run("Client cluster shutdown -dir kv -yes")
    terminal.on(0, f"umount {data} && touch {data}")
    terminal.run("Client cluster boot 1 -dir kv", "/var/lib/chorus-founded/node0", code=1)

    # Servers of 0.9.0 have no file of -founded.
    terminal.run("Client cluster shutdown -dir kv -yes")
    terminal.on(0, "rm /var/lib/chorus-founded/node0")
    terminal.run("Client cluster boot 1 -dir kv", f"had its data on {data}", code=1)
    terminal.run("Client cluster upgrade -dir kv", f"had its data on {data}", code=1)


def bare_mount_point_is_no_emptied_directory(terminal):
    """The volume is a bind mount of the same disk. Its mount point is first older than the cluster, then newer."""
    data = "/var/lib/chorus/node0"
    terminal.run("Client cluster shutdown -dir disk -yes")
    terminal.on(4, f"mv {data} /var/lib/chorus/elsewhere && mkdir {data} && touch -d yesterday {data}")
    terminal.run("Client cluster boot 1 -dir disk -wait 0", "no leader", code=3)
    terminal.on(4, "test -e /var/lib/chorus-founded/node0")

    terminal.run("Client cluster shutdown -dir disk -yes")
    terminal.on(4, f"rm -r {data} && mkdir {data} && mount --bind /var/lib/chorus/elsewhere {data}")
    terminal.run("Client cluster boot 1 -dir disk")
    terminal.run("Client cluster shutdown -dir disk -yes")
    terminal.on(4, f"umount {data} && touch {data}")
    terminal.run("Client cluster boot 1 -dir disk", f"had its data on {data}", code=1)


STEPS = [
    boot_and_attach,
    each_recording_admits_only_its_own_callers,
    guest_is_restored_from_its_recording,
    each_cluster_changes_by_itself,
    machine_of_another_cluster_counts_as_lost,
    each_is_restored_from_a_backup,
    guest_leaves_and_returns,
    guest_leaves_in_two_steps_and_the_logger_goes,
    emptied_volume_is_no_missing_one,
    bare_mount_point_is_no_emptied_directory,
]


def walk(world):
    terminal = Terminal(world)
    for step in STEPS:
        world.announce(step.__name__)
        step(terminal)
