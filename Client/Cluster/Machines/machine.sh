# The functions that MachineShell calls on every kind of machine. processes.sh or services.sh adds those that control
# a server, which they know by its data directory, DATA. ROOT is the folder that holds the programs.
# shellcheck shell=sh

say() { printf 'chorus: %s\n' "$1"; }
say_input() { while IFS= read -r said || [ -n "$said" ]; do say "$said"; done; }
fail() { echo "$1" >&2; exit 1; }
say_time() { say "$(date +%s)"; }

# say_version PROGRAM
say_version() { "$1" -version </dev/null | say_input; }

# say_revisions FOLDER: the first and the last one, if there are any.
say_revisions() { [ ! -s "$1/keys/revisions" ] || sed -n -e 1p -e '$p' "$1/keys/revisions" | say_input; }

# look_at_programs ROOT: says the fingerprint of the current programs.
look_at_programs() {
  # 0.2.0 kept its programs in bin. That name leads to the current ones when no process uses it any more.
  [ -e "$1/current" ] || [ ! -d "$1/bin" ] || ln -s bin "$1/current"
  say "$(tail -n 1 "$1/current/.fingerprint" 2>/dev/null)"
}

# has_programs FOLDER
has_programs() { [ ! -d "$1" ] || say yes; }

# stage_programs ROOT FOLDER PROGRAM <ARCHIVE: no server uses them before use_programs. Machines that share their home
# directory run this at the same time, so each unpacks in a folder of its own, and the first to finish wins.
stage_programs() {
  mkdir -p "$1/programs" && cd "$1" && new=$(mktemp -d programs/new.XXXXXX) || exit 1
  trap 'rm -rf "$new"' EXIT
  mkdir -p "$new/$2" && tar -C "$new/$2" -xzf - && settle_programs "$new" || exit 1
  "$new/$2/$3" -version ||
    fail 'These programs do not run on this machine (docs/platforms.md). Name others with -programs.'
  mv "$new/$2" programs || [ -d "$2" ]
}

# use_programs ROOT FOLDER: a running server loads assemblies when it first needs them, so its own folder stays.
use_programs() {
  cd "$1" && ln -sfn "$2" current || exit 1
  [ -e bin ] || ln -s current bin
}

# remove_old_programs ROOT
# shellcheck disable=SC3013 # dash and busybox have -ef too
remove_old_programs() {
  cd "$1" || exit 1
  for old in programs/* bin; do [ "$old" -ef current ] || rm -rf "$old"; done
  [ -e bin ] || ln -s current bin
}

# try_flags DATA VARIABLES PROGRAM FLAG...: says the exit code and the output of the check.
try_flags() {
  data=$1 variables=$2 program=$3
  shift 3
  # At the end, it could become the value of another flag, and the server would start.
  output=$(as_server "$data" "$variables" "$program" -check-flags "$@" 2>&1 </dev/null)
  code=$?
  # Exit code 2 stands for wrong flags. Another failure may be due to a setting that as_server has left out.
  if [ $code = 0 ] || [ $code = 2 ] || is_like_server "$data"; then say $code; else say unsure; fi
  printf '%s' "$output" | say_input
}

# try_flags_with FOLDER ARGUMENT... <ARCHIVE: the same, while the folder holds the trial's keys.
try_flags_with() {
  trial=$1
  shift
  mkdir -m 700 "$trial" || exit 1
  trap 'rm -rf "$trial"' EXIT
  tar -C "$trial" -xzf - && try_flags "$@"
}

# files_in DIRECTORY FIND-ACTION...
files_in() {
  directory=$1
  shift
  [ ! -d "$directory" ] || find "$directory/" -mindepth 1 -maxdepth 1 ! -name lost+found "$@"
}

# look_at_data DATA VOLUME: says the result of probe; then "member" if the directory belongs to a cluster, or else the
# result of look_at_empty; and then its mount point. VOLUME is the mount point that it had before, if that is known.
look_at_data() {
  probe "$1"
  # A node that has started without its volume has left an identity, in which the cluster's id is all zeros.
  if grep -qs '^cluster .*[1-9a-f]' "$1/node"; then say member; else look_at_empty "$@"; fi
  nearest=$1
  until [ -e "$nearest" ] || [ "$nearest" = . ]; do nearest=$(dirname "$nearest"); done
  say "$(df -P "$nearest/" 2>/dev/null | sed -n '2s|^.*[%-]  */|/|p')"
}

# say_base DATA: the state with which its cluster began, such as the number of slots.
say_base() { sed -n 's/^state-base //p' "$1/node" | say_input; }

# set_aside DATA SUFFIX: says "yes" if there was data. It moves the contents, because DATA may be a mount point.
set_aside() {
  [ -n "$(own_files "$1" -print)" ] || return 0
  # shellcheck disable=SC2016 # the inner shell expands them
  mkdir -m 700 "$1$2" && own_files "$1" -exec sh -c 'mv "$@" "$0"' "$1$2" {} + && say yes
}

# receive_backup FOLDER <ARCHIVE
# shellcheck disable=SC2174 # only the folder itself is private
receive_backup() { rm -rf "$1" && mkdir -p -m 700 "$1" && tar -C "$1" -xf -; }
remove_backup() { rm -rf "$1"; }

# make_data DATA: creates a data directory, unless it exists.
make_data() {
  mkdir -p "$(dirname "$1")" || exit 1
  if [ -g "$(dirname "$1")" ]; then mode=750; else mode=700; fi
  [ -d "$1" ] || mkdir -m "$mode" "$1" || exit 1
}

# receive_data DATA <ARCHIVE: fills a data directory durably.
receive_data() { make_data "$1" && claim_data "$1" && tar -C "$1" -xof - && sync; }

# fill DATA COMMAND...: runs a command that fills a data directory. Says its output, and then its exit code.
fill() {
  data=$1
  shift
  make_data "$data"
  { "$@" 2>&1 </dev/null; echo $?; } | tee "$data.restore.log" | say_input
  rmdir "$data" 2>/dev/null || true
}
