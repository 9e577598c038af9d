"""Two clusters of the last release are upgraded, share a Logger, and return from a reboot.

PREVIOUS names the portable programs of that release, so these machines have .NET.
"""

import os

from terminal import PROGRAMS, on, run
from walks import sharing, step


@step
def boot_the_last_release(world):
    world.start_machines(2)
    # The release may ask for an older runtime than this tree does.
    run(f"cp -a {os.environ['PREVIOUS']}/. previous")
    run("""sed -i 's/"runtimeOptions": {/& "rollForward": "Major",/' previous/lib/*/*.runtimeconfig.json""")
    run("echo root@host0 >kv.txt && echo deploy@host1 >disk.txt")
    run("previous/Client cluster boot 1 -on systemd:kv.txt -dir kv -loggers 1")
    run("previous/Client cluster boot 1 -on systemd:disk.txt -dir disk -program DiskStorage -- -slots 100")


@step
def upgrade(_):
    for cluster in ("kv", "disk"):
        run(f"Client set 1 old -keyring {cluster}/keys")
        run(f"Client cluster upgrade -dir {cluster} -programs {PROGRAMS}")
    # Without this file, the node could found another cluster.
    on(1, "test -e /var/lib/chorus-founded/node0")


@step
def share_the_logger(world):
    sharing.attach(keys=2)
    sharing.each_recording_admits_only_its_own_callers(world, keys=2)


@step
def reboot(world):
    for machine in world.machines[:2]:
        machine.shut_down()
    for machine in world.machines[:2]:
        machine.start()
    for cluster in ("kv", "disk"):
        run(f"Client set 2 new -keyring {cluster}/keys -timeout 300")
        run(f"Client get 1 -keyring {cluster}/keys", prints="old")
    sharing.await_keys(kv=3, disk=3)
    sharing.only_the_guests_reader_is_revoked(keys=3)
