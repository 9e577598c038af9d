"""Restores from a bucket: of machines that are installed by hand, and of the guest of a Logger."""

from terminal import PROGRAMS, deployment, new_volume, on, run, run_soon, stop
from walks import step

INSTALL = "/opt/chorus/deploy/systemd/install"
SHARED = "s3://chorus/shared"


def recorded_cluster():
    return on(3, "sed -n 's/^cluster //p' /var/lib/chorus/log0/guest-log0/node")


@step
def install_from_the_bucket(world):
    world.start_machines(5)
    new_volume(1, "/var/lib/chorus/node1")
    run("make_backup -bucket-keep 30d")
    run(f"cp -a {PROGRAMS} {PROGRAMS}/../deploy .")
    run("cat bucket.env >>deploy/systemd/log0.env && sed -i 's/^#CHORUS_BUCKET/CHORUS_BUCKET/' deploy/systemd/log0.env")
    run("echo CHORUS_HISTORY=true >>deploy/systemd/node0.env")
    deployment("access new node0,node1,node2")
    run("Client access new log0 -role observer")
    deployment("tar -c bin")
    run("tar -c keys/log0.key_secret | ssh root@host2 tar -xC /opt/chorus")
    run(f"ssh root@host0 $(cat bucket.env) {INSTALL} node0 -from s3://chorus/shop")
    deployment("deploy/systemd/install node")
    on(2, f"{INSTALL} log0 -logger")
    run("CHORUS_KEYRING=keys is_restored host0:11000")

    stop(2, "chorus-logger@log0")
    for number in range(3):
        on(number, "stat -c %a /opt/chorus/deploy/systemd/log0.env", prints="600")
        stop(number, f"chorus@node{number}")


@step
def guest_from_its_owners_bucket(_):
    """The guest is a Kvstore, so that it has a history too."""
    logger = "-loggers 1 -logger-env bucket.env"
    boot_guest = "Client cluster boot 1 -on systemd:guest.txt -dir guest"
    attach = "Client cluster attach log0 -of owner -dir guest -yes"
    run("echo root@host3 >owner.txt && echo root@host4 >guest.txt")
    run(f"Client cluster boot 1 -on systemd:owner.txt -dir owner {logger} -- -bucket {SHARED} -bucket-every 200ms")
    run(f"{boot_guest} && {attach}")
    run("export CHORUS_KEYRING=guest/keys CHORUS_SERVERS=host4:11000")
    run("Client set greeting hello && seq 100 | Client publish orders")
    run_soon("is_uploaded host4:11000")
    run("Client topic trim orders -before end")
    run_soon("is_uploaded host4:11000")

    run("Client cluster shutdown -dir guest -yes && mv guest/plan guest/plan.old")
    on(4, "rm -r /var/lib/chorus/node0")
    run(f"{boot_guest} {logger} -from {SHARED} -cluster {recorded_cluster()} && {attach}")
    run("Client cluster remove log0 -dir guest -yes", "guest-log0 continues the backup")
    run("Client get greeting", prints="hello")
    run("diff <(seq 100) <(Client subscribe orders -from 0 -stop-at-end)")

    # Both backups go on.
    run("Client set after yes")
    run_soon("is_uploaded host4:11000")
    drill = f"-cluster {recorded_cluster()} -id drill -data drill -o json"
    run(f"Client restore {SHARED} -bucket-insecure {drill}", '"keys":2')
    run_soon("CHORUS_KEYRING=owner/keys is_uploaded host3:11000")
