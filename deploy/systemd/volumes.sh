# What the script install and Client cluster know about the volumes of services. Both run it as root.
# shellcheck shell=sh

founded=/var/lib/chorus-founded

# has_data DIRECTORY: a new volume is not quite empty.
has_data() { [ -n "$(find "$1/" -mindepth 1 -maxdepth 1 ! -name lost+found 2>/dev/null)" ]; }

same_device() { [ "$(stat -Lc %d "$1")" = "$(stat -Lc %d "$2")" ]; }

# lacks_volume NAME: the place of the replica's data is not the one that it had when it last started.
lacks_volume() {
  [ -e "$founded/$1" ] || return 1
  nearest=/var/lib/chorus/$1
  while [ ! -e "$nearest" ]; do nearest=${nearest%/*}; done
  # Removing the data changes its directory. A bare mount point has not changed since before the first start.
  [ -n "$(find "$nearest/" -maxdepth 0 -newer "$founded/$1")" ] || return 0
  case $(cat "$founded/$1") in
    volume=1) same_device "$nearest" "$founded" ;;
    volume=2) [ "$nearest" != "/var/lib/chorus/$1" ] || same_device "$nearest" /var/lib/chorus ;;
    *) false ;;
  esac
}

# was_wiped NAME: the replica was stopped, and its data removed. One that has started without its volume has left files.
was_wiped() {
  ! has_data "/var/lib/chorus/$1" && ! lacks_volume "$1" &&
    [ "$(systemctl show -p SubState -p Job "chorus@$1" | grep -cxE 'SubState=(dead|failed)|Job=0?')" = 2 ]
}

# open_parent DATA: root's umask may have closed it when a mount point was made. systemd opens only DATA itself.
open_parent() { [ ! -d "${1%/*}" ] || chmod a+x "${1%/*}"; }

# unlink_from_volume UNIT: 0.10.0 had the volume start the server, even in rescue mode or after the operator had stopped it.
unlink_from_volume() { rm -f /etc/systemd/system/var-lib-chorus*.mount.wants/"$1"; }
