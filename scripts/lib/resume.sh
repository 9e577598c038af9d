# Sourced by scripts/test, in the root of the tree: which checks have passed, and with which inputs.
# shellcheck shell=bash

# This file has a line for each check that has passed: its title, how many tests it had, the hash of its inputs, and the
# seconds that the run waited for it. A line with only a title withdraws the passes before it. Lines are only appended,
# because stages run side by side.
: "${record:?scripts/test sets it}"
touch "$record"

# hash_files FIND-TEST...: one short hash over those files of the tree, without what tools make.
hash_files() {
  find . \( -name .git -o -name bin -o -name obj -o -name artifacts -o -name runs -o -name data \
    -o -name __pycache__ -o -name TestResults \) -prune -o -type f "$@" -print0 | LC_ALL=C sort -z | digest | cut -c 1-12
}

# kind_of TITLE: which sources a check depends on. Some unit tests inspect the whole tree.
kind_of() {
  case $1 in
    simulation* | mutants | "tests: Chorus.SimulationTests"*) echo simulation ;;
    "system test"* | *" soak" | "door trial") echo system ;;
    "chaos test" | "the alerts" | *" under Wine") echo programs ;;
    "tests: Chorus.CoreTests" | "tests: Chorus.LibraryTests" | "tests: Chorus.Tests over "*) echo unit ;;
    tests:*) echo all ;;
    *) echo script ;;
  esac
}

# hash_sources KIND: leaves out what checks of this kind do not use. A new folder therefore counts for all of them.
hash_sources() {
  local prefix others=(-name '*.md') used=(-path './tests/Chorus.Tests/Fixtures/*')
  local unused=(.github/ bench/ docs/ tests/{Behaviours,Browser,Clients,Docs,Machines,Packages}/ clients/{javascript/test,python/tests}/)
  case $1 in
    all) hash_files; return ;;
    simulation) unused+=(clients/ tests/Chorus.{Tests,LibraryTests,ExampleTests,SystemTest}/) ;;
    unit) unused+=(tests/Chorus.{ExampleTests,SystemTest}/ tests/Mutants/) ;;
    system) unused+=(tests/Chorus.{Tests/,CoreTests/,LibraryTests/,ExampleTests/,Simulation} tests/Mutants/) ;;
    programs | script) unused+=(tests/Chorus.{Tests/,CoreTests/,LibraryTests/,ExampleTests/,Simulation,SystemTest/} tests/Mutants/) ;;
  esac
  # Among the tests of the clients are programs that the system test and the deployments run.
  [ "$1" = simulation ] || used+=(-o -path './clients/*' \( -name 'shop*' -o -name 'admitted.*' \))
  if [ "$1" = script ]; then
    # Scripts run the commands of the guides, but not those of the pages of figures.
    used+=(-o -path './docs/*.md' ! -path './docs/*/*' ! -name performance.md -o -path './examples/*')
    used+=(-o -path ./tests/Docs/pages.sh -o -path ./tests/Clients/try-keyring)
  fi
  for prefix in "${unused[@]}"; do others+=(-o -path "./$prefix*"); done
  hash_files \( "${used[@]}" -o ! \( "${others[@]}" \) \)
}

# hash_own [PROGRAM]: the files that count only for the checks that run this program.
hash_own() {
  local file others=() paths=(-path "./${1:-}")
  case ${1:-} in
    tests/Docs/test-docs) others=(README.md) ;;
    tests/Packages/test-image) others=(README.md tests/Docs/test-docs tests/Packages/docker.sh 'tests/Machines/*') ;;
    tests/Packages/test-packages) others=(README.md NOTICE.md 'tests/Packages/*.cs') ;;
    tests/Packages/test-profiles) others=('bench/lib/*.py') ;;
    tests/Clients/* | tests/Docs/test-frameworks) others=('clients/*') ;;
    tests/Behaviours/*) others=('tests/Behaviours/*' 'clients/*') ;;
    tests/Browser/*) others=('tests/Browser/*') ;;
    tests/Machines/*)
      others=(README.md 'tests/Machines/*')
      # Some of these upgrade from the last release that the changelog names.
      grep -s -m 1 -o '(commit .*)$' CHANGELOG.md | tr -d '\n' ;;
    tests/*) ;;
    *) return ;;
  esac
  for file in "${others[@]}"; do paths+=(-o -path "./$file"); done
  hash_files \( "${paths[@]}" \)
}

declare -A sources
for kind in all unit simulation system programs script; do sources[$kind]=$(hash_sources "$kind"); done

# inputs_of TITLE [PROGRAM]: the hash under which a check is recorded.
inputs_of() {
  local built=''
  # This check also runs the system test, as it was built at the start of the run.
  [ "$1" != "the archive without .NET" ] || built=${sources[system]}
  echo "${sources[$(kind_of "$1")]}$built$(hash_own "${2:-}")${CHORUS_ZMQ:-}"
}

# recorded TITLE [PROGRAM]: prints its count and its seconds, or fails if the check has to run.
# It then withdraws any earlier pass, which would otherwise hide a failure from the next --resume.
recorded() {
  ((${resume:?})) && awk -F '\t' -v title="$1" -v inputs="$(inputs_of "$@")" '
    $1 == title { pass = ($3 "" == inputs) ? $2 " " $4 : "" }
    END { if (pass == "") exit 1; print pass }' "$record" && return
  echo "$1" >>"$record"
  return 1
}

# note_failed TITLE: withdraws its passes in the records of both the short and the long run, which share many checks.
note_failed() { echo "$1" | tee -a "${record%-long}" >>"${record%-long}-long"; }

# note_passed TITLE COUNT START INPUTS [PROGRAM]: START and INPUTS are the values of SECONDS and of inputs_of before the check.
note_passed() {
  local kind
  kind=$(kind_of "$1")
  # Some checks build from the tree, which may have been edited during the run.
  [ "$(hash_sources "$kind")" = "${sources[$kind]}" ] || return 0
  [ "$(inputs_of "$1" "${5:-}")" = "$4" ] || return 0
  printf '%s\t%s\t%s\t%s\n' "$1" "$2" "$4" $((SECONDS - $3)) >>"$record"
}
