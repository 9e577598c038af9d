# Servers as systemd services: the units of deploy/systemd, and for each server a drop-in with its command line.
# These functions run as root, after machine.sh and volumes.sh. processes.sh describes those that it has too.
# shellcheck shell=sh

umask 022
PATH=$PATH:/usr/sbin
units=/etc/systemd/system

# choose DATA: sets the variables that describe its service.
choose() {
  name=${1##*/} template=chorus@
  case $name in log*) template=chorus-logger@ ;; esac
  unit=$template$name.service
  drop_in=$units/$unit.d/10-launch.conf
}

# look DATA: also fetches the service's state, which "is" then searches.
look() {
  choose "$1"
  state=$(systemctl show -p MainPID -p SubState -p Job "$unit") || exit 1
}
is() { printf '%s\n' "$state" | grep -q "^$1"; }
runs() { is 'MainPID=[1-9]'; }
put() { cat >"$1.new" && sync "$1.new" && mv -f "$1.new" "$1"; }

# own_files DATA FIND-ACTION...: a Logger's directory also has the recordings of its guests, which are not its data.
own_files() {
  directory=$1
  shift
  for guest in /etc/chorus-guests/*; do
    [ ! -d "$guest" ] || set -- ! -name "${guest##*/}" ! -name "${guest##*/}.*" "$@"
  done
  files_in "$directory" "$@"
}

probe() {
  for data; do
    look "$data"
    if runs; then say "$(printf '%s\n' "$state" | sed -n 's/^MainPID=//p')"
    elif is 'Job=[1-9]'; then say queued
    elif is SubState=auto-restart; then say restarting
    elif [ -n "$(own_files "$data" -print)" ]; then say stopped
    else say absent; fi
  done
}

# is_enabled DATA: says whether a reboot would start it.
is_enabled() {
  choose "$1"
  if systemctl is-enabled --quiet "$unit" 2>/dev/null; then say yes; else say no; fi
}

# Says "guarded" if the server itself refuses to found a cluster, or if systemd mounts its volume before it starts.
look_at_empty() {
  # boot deletes the file of a replica that seems wiped, and a missing bind mount can look like that.
  if [ -e "${founded:?}/${1##*/}" ] && ! was_wiped "${1##*/}"; then say guarded
  elif findmnt --fstab --mountpoint "$2" >/dev/null 2>&1; then say guarded
  else say empty; fi
}

# configure DATA VARIABLES PROGRAM ARGUMENTS UNIT-TEXT VOLUME-UNIT-TEXT
#
# The drop-in names the folder to which the link "current" leads now, and is written only while the server is stopped.
# Otherwise a server that crashed during an upgrade would get the new programs or flags out of turn.
configure() {
  choose "$1"
  program=$(readlink -e "$3") && mkdir -p "${drop_in%/*}" && open_parent "$1" || exit 1
  printf %s "$5" | put "$units/$template.service" && printf %s "$6" | put "$units/chorus-volume@.service" || exit 1
  {
    echo '# Client cluster rewrites this file. Put your own settings into another one, with systemctl edit.'
    echo '[Service]'
    for variable in $2; do echo "Environment=$variable"; done
    echo EnvironmentFile=
    [ "$template" = chorus@ ] || echo EnvironmentFile=-/etc/chorus-launch/logger.env
    printf 'ExecStart=\nExecStart=%s %s\n' "$program" "$4"
  } | put "$drop_in" || exit 1
  unlink_from_volume "$unit"
  systemctl daemon-reload || exit 1
}

# start_server ARGUMENT...: those of configure.
start_server() {
  look "$1"
  runs || configure "$@"
  systemctl enable --quiet "$unit" || exit 1
  # The server may acknowledge writes at once, and so must be back after a power failure.
  sync -f "$units"
  runs || systemctl restart --no-block "$unit"
}

stop_server() {
  choose "$1"
  [ -e "$drop_in" ] || return 0
  look "$1"
  case $2 in
    # Some versions of systemd report a failure when they are asked to kill the whole control group.
    Kill) ! runs || systemctl kill --kill-who=main --signal=KILL "$unit" ;;
    ForRestart) systemctl stop "$unit" ;;
    *) systemctl disable --now "$unit" ;;
  esac || exit 1
  ! runs || say yes
}

# With -u, systemd's own remarks about the exit would displace the server's error.
last_output() {
  choose "$1"
  journalctl -q -n 5 -o cat "_SYSTEMD_UNIT=$unit" | say_input
}

# systemd may have started the server again, so the error need not be at the end.
last_error() {
  choose "$1"
  journalctl -q -o cat --since "@$(stat -c %Y "$drop_in")" "_SYSTEMD_UNIT=$unit" | grep '^error: ' | tail -n 1 | say_input
}

# claim_data DATA: at the start, systemd gives a directory with all its files to the service's user, unless it has it.
claim_data() { [ ! -d "$1" ] || chown -h root:root "$1"; }

# fill_with ASSIGNMENTS DATA COMMAND...: the service's user may have left a link in place of the log.
fill_with() {
  set -a
  eval "$1"
  set +a
  shift
  claim_data "$1" || exit 1
  rm -f "$1.restore.log"
  fill "$@"
}

# say_if_wiped DATA, allow_founding DATA
say_if_wiped() { ! was_wiped "${1##*/}" || say yes; }
allow_founding() { rm -f "$founded/${1##*/}"; }

# A service runs as another user, and must find whole files after a power failure.
settle_programs() { chmod a+rx,go-w . programs && chmod -R a+rX,go-w "$1" && find "$1" -exec sync {} +; }

# own_settings: the operator's drop-ins for the chosen service.
own_settings() {
  for file in "$units/$template.service.d"/*.conf "$units/$unit.d"/*.conf; do
    [ ! -f "$file" ] || [ "$file" = "$drop_in" ] || { cat "$file" && echo; }
  done
}
own_setting() { own_settings | sed -n "s/^ *$1 *= *//p"; }

is_like_server() {
  choose "$1"
  ! own_settings | grep -qE '^ *(Supplementary|Group|.*Credential|Bind|ExecStartPre|Working|Environment.*[%\\])'
}

# assignments VARIABLES: the environment of the chosen service, one NAME=value on each line.
assignments() {
  for variable in $1; do echo "$variable"; done
  own_setting Environment | xargs -r printf '%s\n'
  {
    if [ "$template" != chorus@ ]; then cat "${trial:?}/logger.env" || cat /etc/chorus-launch/logger.env; fi
    own_setting EnvironmentFile | while IFS= read -r file; do cat "${file#-}" && echo; done
  } 2>/dev/null | tr -d '\r' | sed -E "s/^([^=]*=)(['\"])(.*)\\2\$/\\1\\3/"
}

as_server() {
  choose "$1"
  user=$(own_setting User | tail -n 1)
  id "${user:=chorus}" >/dev/null 2>&1 || user=nobody
  settings=$(assignments "$2" | grep -E '^[A-Za-z_][A-Za-z0-9_]*=')
  shift 2
  rm -f "$trial/logger.env" && chown -R "$user" "$trial" || exit 1
  # The variables come as input, so that they neither show in a command line nor affect a program that runs as root.
  # shellcheck disable=SC2016 # the inner shell expands them
  printf '%s\n' "HOME=$(getent passwd "$user" | cut -d : -f 6)" "$settings" |
    env -i PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin chroot "--userspec=$user" / \
      sh -c 'while IFS= read -r line; do [ -z "$line" ] || export "$line"; done; exec "$@"' sh "$@"
}
