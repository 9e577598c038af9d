# Sourced by the scripts that make native programs. They share artifacts/native, so each program is compiled once.
# shellcheck shell=bash

: "${root:?scripts/lib/stages.sh sets it}"
programs=(Kvstore DiskStorage Client Logger Recovery)
native=$root/artifacts/native
case $(getconf GNU_LIBC_VERSION >/dev/null 2>&1 && uname -m) in
  x86_64) native_rid=linux-x64 ;;
  aarch64) native_rid=linux-arm64 ;;
  *) native_rid='' ;;
esac

# native_obstacle: prints why this machine cannot make native programs; nothing if it can.
native_obstacle() {
  if [ -z "$native_rid" ]; then
    echo "native programs are built only on Linux with glibc, for x64 and arm64"
  elif ! { command -v clang || command -v gcc; } >/dev/null || ! command -v objcopy >/dev/null; then
    echo "native programs need a linker: install gcc or clang, and binutils (apt-get install gcc libc6-dev)"
  elif [ ! -f "$("$(command -v clang || command -v gcc)" -print-file-name=libsodium.a)" ]; then
    echo "native programs contain libsodium: install its static library (apt-get install libsodium-dev)"
  fi
}

# native_dotnet VERB ARGUMENT...: by default the compiler spends much of its time collecting garbage.
native_dotnet() {
  DOTNET_GCgen0size=20000000 DOTNET_gcConcurrent=0 dotnet "$@" -c Release -v quiet -p:ChorusNative=true --artifacts-path "$native"
}

# native_path PROGRAM: where compile_native leaves it. Its symbols have the ending .dbg.
native_path() { echo "$native/bin/$1/release_$native_rid/native/$1"; }

# compile_native [PROGRAM]: that program or all of them, or ends the script.
# shellcheck disable=SC2120 # the argument is optional
compile_native() {
  local obstacle program object project=$root/scripts/lib/programs.slnf
  [ -z "${1:-}" ] || project=$root/$1/$1.csproj
  obstacle=$(native_obstacle)
  [ -z "$obstacle" ] || { echo "$(basename "$0"): $obstacle" >&2; exit 1; }
  for program in "${programs[@]}"; do
    # An interrupted compiler leaves a part of this file, which MSBuild would take for up to date.
    object=$native/obj/$program/release_$native_rid/native/$program.o
    [ "$(native_path "$program")" -nt "$object" ] || rm -f "$object"
    # So does an interrupted linker, with the program itself.
    [ ! -e "$native/unfinished" ] || rm -f "$(native_path "$program")"
  done
  mkdir -p "$native" && touch "$native/unfinished"
  # One build for all, because the compiler uses only one core for much of its time.
  stage "compile natively" native_dotnet publish "$project" -r "$native_rid" || exit 1
  rm "$native/unfinished"
}
