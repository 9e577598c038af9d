"""A fixed walk: when does the volume of a server start it?"""

import procedures
from machines import Violation, wait_until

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


def await_state(machine, unit, wanted):
    def find_problem():
        state = machine.run(f"systemctl is-active {unit}").stdout.strip()
        return state != wanted and f"success is true: {unit} is {state}, and should be {wanted}"

    wait_until(find_problem)


def reboot_without_volume(world, machine):
    world.ssh(machine, "rm /srv/attached")
    machine.cut_power()
    machine.start()
    await_state(machine, WAITER, "active")


def steps(world):
    (machine,) = world.machines = world.machines[:1]

    def boot():
        machine.start()
        world.ssh(machine, SET_UP)
        procedures.found(world, 1, has_logger=False)

    def upgrade_removes_the_former_link():
        link = "/etc/systemd/system/var-lib-chorus-node0.mount.wants/chorus@node0.service"
        world.ssh(machine, f"mkdir -p $(dirname {link}) && ln -s ../chorus@.service {link}")
        procedures.upgrade(world, world.living[0])
        world.ssh(machine, f"test ! -L {link}")

    def late_volume_starts_the_server():
        reboot_without_volume(world, machine)
        world.ssh(machine, f"touch /srv/attached && mount {DATA}")
        await_state(machine, "chorus@node0", "active")

    def stopped_server_stays_stopped():
        reboot_without_volume(world, machine)
        world.ssh(machine, "systemctl stop chorus@node0")
        await_state(machine, WAITER, "inactive")
        world.ssh(machine, f"touch /srv/attached && mount {DATA} && sleep 5")
        if machine.run("systemctl is-active chorus@node0").stdout.strip() != "inactive":
            raise Violation("success is true: the volume has started a server that the operator has stopped")
        world.ssh(machine, "systemctl start chorus@node0")

    return [boot, upgrade_removes_the_former_link, late_volume_starts_the_server, stopped_server_stays_stopped]
