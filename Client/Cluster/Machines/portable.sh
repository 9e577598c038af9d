#!/bin/sh
# Starts the portable PROGRAM. The package of a .NET tool has no native executable.
program=$(cd "$(dirname "$0")" && pwd -P)/lib/PROGRAM/PROGRAM
PATH=$PATH:${DOTNET_ROOT:-$HOME/.dotnet}:/usr/share/dotnet:/usr/lib/dotnet
if [ -z "${DOTNET_ROOT:-}" ] && command -v dotnet >/dev/null 2>&1; then
  DOTNET_ROOT=$(dirname "$(readlink -f "$(command -v dotnet)")")
  export DOTNET_ROOT
fi
[ ! -x "$program" ] || exec "$program" "$@"
command -v dotnet >/dev/null 2>&1 && exec dotnet "$program.dll" "$@"
echo "dotnet is not installed on this machine: install the ASP.NET Core runtime 11, or use native programs" >&2
exit 1
