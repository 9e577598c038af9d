# What the script install and Client cluster know about the volumes of services. Both run it as root.
# shellcheck shell=sh

founded=/var/lib/chorus-founded

# has_data DIRECTORY: a new volume is not quite empty.
has_data() { [ -n "$(find "$1/" -mindepth 1 -maxdepth 1 ! -name lost+found 2>/dev/null)" ]; }

# lacks_volume NAME: the replica had its data on another file system, which is not mounted now.
lacks_volume() {
  nearest=/var/lib/chorus/$1
  while [ ! -e "$nearest" ]; do nearest=${nearest%/*}; done
  grep -qsx volume=1 "$founded/$1" && [ "$(stat -Lc %d "$nearest")" = "$(stat -Lc %d "$founded")" ]
}

# was_wiped NAME: the replica was stopped, and its data removed. One that has started without its volume has left files.
was_wiped() {
  ! has_data "/var/lib/chorus/$1" && ! lacks_volume "$1" &&
    [ "$(systemctl show -p SubState -p Job "chorus@$1" | grep -cxE 'SubState=(dead|failed)|Job=0?')" = 2 ]
}

# wanted_by_volume NAME: prints the end of a drop-in. The units cannot escape a hyphen in the name of a mount unit.
wanted_by_volume() { printf '[Install]\nWantedBy=var-lib-chorus-%s.mount\n' "$(echo "$1" | sed 's/-/\\x2d/g')"; }
