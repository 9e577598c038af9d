# Sourced by the other scripts: stages with a heading, a time, and the whole output only when something fails.
# shellcheck shell=bash

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
export DOTNET_NOLOGO=1 DOTNET_CLI_TELEMETRY_OPTOUT=1 DOTNET_SKIP_FIRST_TIME_EXPERIENCE=1 MSBUILDTERMINALLOGGER=off
# The compiler and MSBuild would profile themselves and keep a heap for each core, which slows a small machine down.
export DOTNET_TieredPGO=${DOTNET_TieredPGO:-0} DOTNET_gcServer=${DOTNET_gcServer:-0}
# Servers note the volumes of their data here. Those of the checks must not end up in the user's home directory.
export XDG_STATE_HOME=$root/artifacts/state
logs=$root/artifacts/logs
mkdir -p "$logs"

# Methods are optimized only after 100 ms in which no new one was called, which a busy compiler or test runner rarely
# has. These settings count calls from the start, and optimize fewer methods (the numbers are hexadecimal).
jit_settings=(DOTNET_TC_CallCountingDelayMs=0 DOTNET_TC_CallCountThreshold=400)
compiler_settings=("${jit_settings[@]}" DOTNET_GCgen0size=10000000 DOTNET_gcConcurrent=0 DOTNET_EnableWriteXorExecute=0)

# build_project PROJECT [ARGUMENT...]: all scripts build with the same settings, because
# the first build starts the compiler's server for the later ones.
build_project() { env "${compiler_settings[@]}" dotnet build "$@" -c Release -v quiet; }

# now_ms: milliseconds, for differences only.
now_ms() { date +%s%3N 2>/dev/null | grep -E '^[0-9]+$' || echo "$(date +%s)000"; }

# seconds MS: "12.3 s".
seconds() { printf '%d.%d s' $(($1 / 1000)) $(($1 % 1000 / 100)); }

# measure_cpu: sets cpu_ms to the processor time of this shell's children that have ended.
# In a pipe or a substitution, times would report those of a new shell, so its output goes through a file.
measure_cpu() {
  local file=$logs/.times-${BASHPID:-$$}
  times >"$file"
  cpu_ms=$(LC_ALL=C awk -F '[ms ]+' 'END { gsub(",", "."); printf "%d", 1000 * (60 * ($1 + $3) + $2 + $4) }' "$file")
  rm -f "$file"
}

# stage TITLE COMMAND...: runs a command quietly; prints its last lines when it fails, and returns its code.
# No process of the command keeps our output open: build servers outlive the build.
#
# Its line has the time that has passed, and the processor time of the processes that have ended meanwhile. That leaves out
# the compiler's server. Where stages run side by side, set side_by_side, so that a line is printed whole when it is complete.
stage() {
  local title=$1 log code=0 start start_cpu_ms ticker='' heading took
  shift
  log=$logs/$(printf '%s' "$title" | tr -cs 'A-Za-z0-9' '-' | sed 's/-*$//').log
  start=$(now_ms)
  measure_cpu
  start_cpu_ms=$cpu_ms
  heading=$(printf '%-36s' "$title")
  if [ -z "${side_by_side:-}" ]; then
    printf '%s' "$heading"
    heading=''
    # A dot every ten seconds shows that it goes on. What it leaves behind must keep neither our output nor a lock open.
    (while sleep 10 >/dev/null 2>&1; do printf .; done) 9>&- &
    ticker=$!
  fi
  "$@" >"$log" 2>&1 </dev/null 8>&- || code=$?
  if [ -n "$ticker" ]; then
    kill "$ticker" 2>/dev/null
    wait "$ticker" 2>/dev/null || true
  fi
  measure_cpu
  took="$(seconds $(($(now_ms) - start))), CPU $(seconds $((cpu_ms - start_cpu_ms)))"
  if ((code == 0)); then
    printf '%s ok      %s\n' "$heading" "$took"
  else
    printf '%s FAILED  %s (exit code %d)\n%s\n    the whole output: %s\n' "$heading" "$took" "$code" \
      "$(tail -n "${STAGE_TAIL_LINES:-60}" "$log" | sed 's/^/    /')" "${log#"$root"/}"
  fi
  return "$code"
}

# need PROGRAM HINT: ends the script with a sentence when a program is missing.
need() {
  command -v "$1" >/dev/null 2>&1 && return
  echo "$(basename "$0"): $1 is not installed: $2" >&2
  exit 1
}

# digest FILES-FROM-STDIN (NUL-separated): one checksum over names and contents.
digest() {
  if command -v sha256sum >/dev/null 2>&1; then xargs -0 sha256sum | sha256sum; else xargs -0 shasum -a 256 | shasum -a 256; fi
}
