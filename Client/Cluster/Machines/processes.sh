# Servers as plain processes, which nothing restarts. Each has its process id in DATA.pid and its output in DATA.log.
# shellcheck shell=sh
# shellcheck disable=SC3013 # dash and busybox have -ef too

# How many tenths of a second a server may take to stop before it is killed, and then to disappear.
patience=600

# mine DATA: sets pid. The system reuses process ids, so the process must also write to the log or name the data
# directory. Both are compared as files, because a folder can have several paths.
mine() {
  pid=$(cat "$1.pid" 2>/dev/null)
  case $pid in '' | *[!0-9]*) return 1 ;; esac
  if [ -d /proc/self/fd ]; then
    [ "/proc/$pid/fd/1" -ef "$1.log" ] && return 0
    line=$(tr '\0' ' ' 2>/dev/null <"/proc/$pid/cmdline")
  else
    command -v ps >/dev/null || fail 'ps is not installed'
    line=$(ps -ww -o args= -p "$pid")
  fi
  named=$(printf '%s\n' "$line" | sed -n -e 's/.* -data \(.*\) -port .*/\1/p' -e 's/.* -logfolder \(.*\) -join .*/\1/p')
  [ "$named" = "$1" ] || [ "$named" -ef "$1" ]
}

# own_files DATA FIND-ACTION...: what the server has stored. The directory may be an empty volume.
own_files() { files_in "$@"; }

# probe DATA...: says for each the process id, or "stopped" if it has data, or "absent".
probe() {
  for data; do
    if mine "$data"; then say "$pid"
    elif [ -n "$(own_files "$data" -print)" ]; then say stopped
    else say absent; fi
  done
}

# look_at_empty DATA VOLUME: a plain process does not wait for its volume.
look_at_empty() { say empty; }

# allow_founding DATA: deletes the mark by which the server knows its former volume.
allow_founding() {
  case $1 in /*) data=$1 ;; *) data=$(pwd -P)/$1 ;; esac
  for mark in "${XDG_STATE_HOME:-${HOME:-}/.local/state}"/chorus/volumes/*; do
    ! grep -qsxF "data $data" "$mark" || rm -f "$mark"
  done
}

# as_server DATA VARIABLES COMMAND...: replaces the subshell that calls it.
as_server() {
  for variable in $2; do export "${variable?}"; done
  shift 2
  exec "$@"
}
is_like_server() { true; }
settle_programs() { true; }
claim_data() { true; }

# start_server DATA VARIABLES COMMAND...: unless it runs. It outlives the shell.
start_server() {
  data=$1 variables=$2
  shift 2
  ! mine "$data" || return 0
  mkdir -p "$(dirname "$data")" && touch "$data.log" "$data.pid" || exit 1
  { as_server "$data" "$variables" nohup "$@" & } >>"$data.log" 2>&1 </dev/null
  echo $! >"$data.pid" || { kill -KILL $!; exit 1; }
  [ -d /proc/self/fd ] || sleep 1
}

has_threads() { set -- "/proc/$1/task/"*; [ $# -gt 1 ]; }

# stop_server DATA Kill|ForRestart|ForGood: waits for its end, and says "yes" if it ran.
stop_server() {
  mine "$1" || return 0
  target=$pid left=$patience signal=TERM
  [ "$2" != Kill ] || signal=KILL
  kill -$signal "$target" || ! mine "$1" || exit 1
  # Locks and ports are free only after the last thread has ended.
  while { mine "$1" && [ "$pid" = "$target" ]; } || has_threads "$target"; do
    left=$((left - 1))
    [ "$left" -ne 0 ] || ! mine "$1" || kill -KILL "$target"
    [ "$left" -gt -$patience ] || fail "process $target does not end"
    sleep 0.1
  done
  mine "$1" || rm -f "$1.pid"
  say yes
}

# last_output DATA
last_output() { tail -n 5 "$1.log" 2>/dev/null | say_input; }

# last_error DATA: the log continues over restarts, so only its last line can be the error that has ended the process.
last_error() { tail -n 1 "$1.log" 2>/dev/null | grep '^error: ' | say_input; }

# look_at_keys FOLDER: says its revisions, and the cluster's public key.
look_at_keys() {
  say_revisions "$1"
  say "$(grep -s public-key "$1/keys/server.key")"
}

# install_keys KEYRING <ARCHIVE: also revokes the grants that an earlier call has copied, and that this one lacks.
install_keys() {
  mkdir -p "$1" && cd "$1" && tar -xzf - && touch copied || exit 1
  while IFS= read -r name; do
    # Lists of revocations stay, so that an old copy of the launch folder cannot bring a revoked key back.
    case $name in *.revoked) continue ;; esac
    grep -qxF -e "$name" copied.new || rm -f "trusted/$name" || exit 1
  done <copied
  mv copied.new copied
}
