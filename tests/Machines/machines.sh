#!/usr/bin/env bash
# Virtual Debian machines with real systemd, sshd and sudo, on which to follow docs/production.md and docs/deployment.md.
#
#   machines.sh image DIR       builds the image, once
#   machines.sh tree DIR        builds only the files of such a machine, for tests that boot them as containers
#   machines.sh up N            starts host0 to host(N-1), and waits until ssh works
#   machines.sh run COMMAND...  runs a command at 10.0.0.254, where `ssh root@host0` and `ssh deploy@host0` work. Try `run bash`
#   machines.sh cut I...        cuts the power
#   machines.sh start I...      starts these machines (0 to 9), with the disks that they had
#   machines.sh wait I...       waits until ssh works, as after a reboot
#   machines.sh attach I        plugs in a volume with ext4, LABEL=data. It is there at every start, until
#   machines.sh detach I        leaves it out from the next start on
#   machines.sh erase I...      cuts the power, and deletes the disks
#   machines.sh down            does that to all, and removes the network
#
# MACHINES_IMAGE names the image's folder. MACHINES names the folder for disks and consoles (default ./machines).
#
#   export MACHINES_IMAGE=$PWD/image MACHINES=$PWD/machines
#   machines.sh image $MACHINES_IMAGE && machines.sh up 3
#   printf '%s\n' root@host0 root@host1 deploy@host2 >hosts.txt
#   machines.sh run bin/Client cluster boot 3 -on systemd:hosts.txt -dir prod -- -election 3000
#   machines.sh down
#
# Needs root on Debian for x64, the packages debootstrap, qemu-system-x86, e2fsprogs, iproute2 and openssh-client, and the native
# programs, because the machines have no .NET. They are in a network namespace of their own, without a default route or DNS.
#
# The processors are emulated, so use an idle machine and light loads. At 2 GHz, the image takes two minutes of processor time, the start of a
# machine 30 seconds, and the copy of the programs about a minute. With a sixth of a core each, the launch tool runs into its timeouts.
# A cut loses what the machine's kernel has not written. It does not model the cache of a disk.
set -euo pipefail
self=$(realpath "$0") state=$(realpath -m "${MACHINES:-machines}")
network=${MACHINES_PREFIX:-machines}-$(cksum <<<"$state" | cut -d ' ' -f 1)
# With random addresses, the emulator would translate each program anew at each start.
faster=(norandmaps nokaslr mitigations=off init_on_alloc=0 audit=0 nowatchdog no_timer_check tsc=reliable cryptomgr.notests
  systemd.condition-needs-update=0)

fail() { echo "machines: $*" >&2; exit 2; }
need() { local tool; for tool; do command -v "$tool" >/dev/null || fail "$tool is missing; see -h"; done; }
names() { local i; echo '127.0.0.1 localhost'; for i in {0..9}; do echo "10.0.0.1$i host$i"; done; }

# bootstrap TREE: this machine's release of Debian, from the mirror that apt uses here.
bootstrap() {
  local suite mirror proxy=''
  suite=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
  # shellcheck disable=SC2016 # apt expands it
  mirror=$(apt-get indextargets --no-release-info --format '$(REPO_URI)' "Release: $suite" 'Component: main' | sed -n 1p)
  [ -n "$mirror" ] || fail "apt has no source for $suite"
  eval "$(apt-config shell proxy Acquire::http::Proxy)"
  [ -z "$proxy" ] || export http_proxy=$proxy
  unshare --mount debootstrap --variant=minbase \
    "--include=systemd,systemd-sysv,udev,dbus,libpam-systemd,openssh-server,sudo,iproute2,procps,kmod" "$suite" "$1" "$mirror"
}

# download TREE: the kernel. Debian's cloud kernel boots from NVMe without an initrd.
download() {
  local tree=$1 package
  local apt=(-o "Dir::State::status=$tree/var/lib/dpkg/status" -o Dir::Cache::pkgcache= -o Debug::NoLocking=1 -o APT::Sandbox::User=root)
  mkdir -p "$tree/downloads"
  package=$(apt-cache depends linux-image-cloud-amd64 | awk '/Depends: linux-image/ { print $2 }')
  (cd "$tree/downloads" && apt-get "${apt[@]}" download "$package")
  dpkg-deb --fsys-tarfile "$tree"/downloads/*.deb | tar -x --keep-directory-symlink -C "$tree"
  chroot "$tree" depmod "${package#linux-image-}"
  rm -rf "$tree"/{downloads,var/cache/apt/archives/*.deb,var/lib/apt/lists/*,usr/share/{doc,man,locale}/*}
}

# configure TREE PUBLIC-KEY
configure() {
  local tree=$1
  chroot "$tree" useradd -m -p '*' -s /bin/bash deploy
  echo 'deploy ALL=(ALL) NOPASSWD: ALL' >"$tree/etc/sudoers.d/deploy"
  install -m 644 "$2" "$tree/etc/ssh/operator.pub"
  echo 'AuthorizedKeysFile /etc/ssh/operator.pub .ssh/authorized_keys' >"$tree/etc/ssh/sshd_config.d/operator.conf"
  names >"$tree/etc/hosts"
  sed -i 's/^hosts:.*/hosts: files/' "$tree/etc/nsswitch.conf"
  rm -f "$tree"/{etc/{hostname,resolv.conf,apt/sources.list},var/lib/dbus/machine-id}
  : >"$tree/etc/machine-id"
}

# slim TREE: leaves out what only costs time under emulation. A small service sets the address, and udev looks only at disks.
slim() {
  local units=$1/etc/systemd/system file
  mkdir -p "$units"/{multi-user.target.wants,systemd-udev-trigger.service.d} "$units-generators"
  for file in "$1"/lib/systemd/system/{*.timer,sys-*.mount,dev-*.mount,*.automount,dbus.s*,systemd-networkd*} getty.target \
    {e2scrub_reap,modprobe@,kmod-static-nodes}.service \
    systemd-{logind,modules-load,network-generator,random-seed,tmpfiles-setup-dev,update-utmp,update-utmp-runlevel}.service; do
    ln -sf /dev/null "$units/${file##*/}"
  done
  for file in "$1"/lib/systemd/system-generators/*; do [[ $file == *fstab* ]] || ln -sf /dev/null "$units-generators/${file##*/}"; done
  sed -i '/pam_systemd\|pam_motd/d' "$1"/etc/pam.d/*
  printf '%s\n' '[Service]' ExecStart= 'ExecStart=udevadm trigger --action=add --subsystem-match=block' \
    >"$units/systemd-udev-trigger.service.d/disks.conf"
  cat >"$units/address.service" <<'UNIT'
[Unit]
Wants=network.target
Before=network.target network-online.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sh -ec 'modprobe -a virtio_pci virtio_net virtio_blk; name=%H; ip address add 10.0.0.1$${name#host}/24 dev eth0; ip link set eth0 up'
ExecStop=ip link set eth0 down
UNIT
  ln -sf ../address.service "$units/multi-user.target.wants"
}

image() {
  local dir
  need debootstrap mkfs.ext4 ssh-keygen
  dir=$(realpath -m "${1:?usage: machines.sh image DIR}")
  [ ! -e "$dir/disk" ] || return 0
  [ -z "$(ls -A "$dir" 2>/dev/null)" ] || fail "$dir is not empty"
  apt-cache show linux-image-cloud-amd64 >/dev/null || fail "run apt-get update first"
  umask 022
  mkdir -p "$dir"
  ssh-keygen -q -t ed25519 -N '' -C operator -f "$dir/key"
  bootstrap "$dir/tree"
  download "$dir/tree"
  configure "$dir/tree" "$dir/key.pub"
  slim "$dir/tree"
  echo "* $(cut -d ' ' -f 1,2 "$dir/tree/etc/ssh/ssh_host_ed25519_key.pub")" >"$dir/known"
  mv "$dir"/tree/boot/vmlinuz-* "$dir/kernel"
  mkfs.ext4 -q -E lazy_itable_init=0 -d "$dir/tree" "$dir/disk.new" 8G
  mv "$dir/disk.new" "$dir/disk"
  rm -rf --one-file-system "$dir/tree"
}

# A container gets its address from outside, and has no devices.
tree() {
  local dir
  need debootstrap ssh-keygen
  dir=$(realpath -m "${1:?usage: machines.sh tree DIR}")
  [ ! -e "$dir/known" ] || return 0
  [ -z "$(ls -A "$dir" 2>/dev/null)" ] || fail "$dir is not empty"
  umask 022
  mkdir -p "$dir"
  ssh-keygen -q -t ed25519 -N '' -C operator -f "$dir/key"
  bootstrap "$dir/tree"
  configure "$dir/tree" "$dir/key.pub"
  slim "$dir/tree"
  rm "$dir"/tree/etc/systemd/system/{,multi-user.target.wants/}address.service
  echo "* $(cut -d ' ' -f 1,2 "$dir/tree/etc/ssh/ssh_host_ed25519_key.pub")" >"$dir/known"
}

make_network() {
  [ -e "${MACHINES_IMAGE:-}/disk" ] || fail "MACHINES_IMAGE must name a folder that 'image' has made"
  mkdir -p "$state/tools"
  ln -sfn "$(realpath "$MACHINES_IMAGE")" "$state/image"
  names >"$state/hosts"
  printf '%s: files\n' passwd group hosts >"$state/nsswitch.conf"
  printf '%s\n' "IdentityFile $state/image/key" "UserKnownHostsFile $state/image/known" 'IdentityAgent none' 'BatchMode yes' \
    'UpdateHostKeys no' 'KexAlgorithms curve25519-sha256' 'ServerAliveInterval 20' >"$state/ssh_config"
  printf '#!/bin/sh\nexec /usr/bin/ssh -F "%s" "$@"\n' "$state/ssh_config" >"$state/tools/ssh"
  chmod +x "$state/tools/ssh"
  ip netns add "$network"
  printf '%s\n' 'link set lo up' 'link add switch address 02:00:00:00:00:01 type bridge' 'address add 10.0.0.254/24 dev switch' \
    'link set switch up' | ip -n "$network" -batch -
}

# The two mounts exist only for the command, which takes the place of this shell.
run() {
  # shellcheck disable=SC2016 # the inner shell expands them
  MACHINES=$state PATH=$state/tools:$PATH exec ip netns exec "$network" bash -c \
    'mount --bind "$MACHINES/hosts" /etc/hosts && mount --bind "$MACHINES/nsswitch.conf" /etc/nsswitch.conf && exec "$@"' - "$@"
}
on() { (run ssh -n -o ConnectTimeout=30 "root@host$1" "$2"); }
is_on() { [ -s "$state/host$1/pid" ] && grep -qsaF "$state/host$1/" "/proc/$(<"$state/host$1/pid")/cmdline"; }
drive() { echo "if=none,id=$2,format=raw,cache=unsafe,file=$state/host$1/$2"; }

power_on() {
  local i=$1 dir=$state/host$1 volume=()
  [[ $i == [0-9] ]] || fail "machines have the numbers 0 to 9"
  ! is_on "$i" || return 0
  [ -d "$dir" ] || { mkdir "$dir" && cp --sparse=always "$state/image/disk" "$dir" && mkfifo "$dir/monitor.in" && : >"$dir/monitor.out"; }
  [ ! -e "$dir/attached" ] || volume=(-drive "$(drive "$i" volume)" -device 'virtio-blk-pci,drive=volume')
  ip -n "$network" link show "tap$i" >/dev/null 2>&1 ||
    printf '%s\n' "tuntap add tap$i mode tap" "link set tap$i master switch up" | ip -n "$network" -batch -
  ip netns exec "$network" qemu-system-x86_64 -nodefaults -display none -accel tcg -cpu Westmere,+rdrand -smp 1 -m 1024 \
    -kernel "$state/image/kernel" -append "root=/dev/nvme0n1 rootwait rw console=ttyS0 quiet net.ifnames=0 systemd.hostname=host$i ${faster[*]}" \
    -drive "$(drive "$i" disk)" -device nvme,drive=disk,serial=disk "${volume[@]}" \
    -netdev "tap,id=net,ifname=tap$i,script=no,downscript=no" -device "virtio-net-pci,netdev=net,romfile=,mac=02:00:00:00:00:1$i" \
    -serial "file:$dir/console" -monitor "pipe:$dir/monitor" -pidfile "$dir/pid" -daemonize
}

wait_for_ssh() {
  local i until=$((SECONDS + 600))
  for i; do
    until on "$i" 'test ! -e /run/nologin' >/dev/null 2>&1; do
      { is_on "$i" && ((SECONDS < until)); } || fail "host$i does not come up; see $state/host$i/console"
      sleep 2
    done
  done
}

start() {
  local i
  need qemu-system-x86_64 ip ssh
  [ -e "/run/netns/$network" ] || make_network
  for i; do power_on "$i"; done
  wait_for_ssh "$@"
}

power_off() {
  local i
  for i; do ! is_on "$i" || kill -9 "$(<"$state/host$i/pid")"; done
  for i; do while is_on "$i"; do sleep 0.1; done; done
  # The locks on the disks outlive the process for a moment.
  sleep 1
}

attach() {
  local dir=$state/host$1
  [ -e "$dir/volume" ] || mkfs.ext4 -q -E lazy_itable_init=0 -L data "$dir/volume" 4G >/dev/null
  touch "$dir/attached"
  ! is_on "$1" || printf '%s\n' "drive_add 0 $(drive "$1" volume)" 'device_add virtio-blk-pci,drive=volume' >"$dir/monitor.in"
}

erase() { local i; power_off "$@"; for i; do rm -rf "${state:?}/host$i"; done; }

down() {
  [ -L "$state/image" ] || return 0
  erase {0..9}
  [ ! -e "/run/netns/$network" ] || ip netns delete "$network"
  rm -r "${state:?}"/{image,hosts,nsswitch.conf,ssh_config,tools}
  rmdir --ignore-fail-on-non-empty "$state"
}

case ${1:--h} in
  image | tree | run | start | attach | erase | down) "$@" ;;
  up) mapfile -t numbers < <(seq 0 $((${2:?usage: machines.sh up N} - 1))); start "${numbers[@]}" ;;
  cut) power_off "${@:2}" ;;
  wait) wait_for_ssh "${@:2}" ;;
  detach) rm -f "$state/host${2:?usage: machines.sh detach I}/attached" ;;
  -h | --help) sed -n '2,/^set /s/^# \{0,1\}//p' "$self" ;;
  *) fail "unknown command $1; see -h" ;;
esac
