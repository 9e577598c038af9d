"""When does the volume of a server start it?"""

import procedures
from terminal import on, run_soon
from walks import step

DATA = "/var/lib/chorus/node0"
WAITER = "chorus-volume@chorus@node0"

# A container has no devices, so the volume is a bind mount that depends on a service.
SET_UP = f"""
mkdir -p /srv/volume {DATA} && touch /srv/attached &&
printf '%s\\n' '[Unit]' DefaultDependencies=no '[Service]' Type=oneshot RemainAfterExit=yes \
  'ExecStart=test -e /srv/attached' >/etc/systemd/system/disk.service &&
echo '/srv/volume {DATA} none bind,nofail,x-systemd.requires=disk.service' >>/etc/fstab &&
systemctl daemon-reload && mount {DATA}
"""


def await_state(unit, wanted):
    run_soon(f"ssh root@host0 systemctl show --value -p ActiveState {unit}", prints=wanted)


def reboot_without_volume(world):
    on(0, "rm /srv/attached")
    world.machines[0].cut_power()
    world.machines[0].start()
    await_state(WAITER, "active")


@step
def boot(world):
    world.machines = world.machines[:1]
    world.machines[0].start()
    on(0, SET_UP)
    procedures.found(world, 1, has_logger=False)


@step
def upgrade_removes_the_former_link(world):
    link = "/etc/systemd/system/var-lib-chorus-node0.mount.wants/chorus@node0.service"
    on(0, f"mkdir -p $(dirname {link}) && ln -s ../chorus@.service {link}")
    procedures.upgrade(world, world.living[0])
    on(0, f"test ! -L {link}")


@step
def late_volume_starts_the_server(world):
    reboot_without_volume(world)
    on(0, f"touch /srv/attached && mount {DATA}")
    await_state("chorus@node0", "active")


@step
def stopped_server_stays_stopped(world):
    reboot_without_volume(world)
    on(0, "systemctl stop chorus@node0")
    await_state(WAITER, "inactive")
    on(0, f"touch /srv/attached && mount {DATA} && sleep 5")
    on(0, "systemctl is-active chorus@node0", prints="inactive", code=3)
    on(0, "systemctl start chorus@node0")
