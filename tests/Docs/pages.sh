# Sourced by the scripts that do what documents say.
# shellcheck shell=bash

# block DOCUMENT PATTERN: the first indented or fenced block of a document that has such a line.
block() {
  awk -v pattern="$2" '
    /^```/ { if (found) exit; fenced = !fenced; text = ""; next }
    fenced { text = text $0 "\n"; if ($0 ~ pattern) found = 1; next }
    /^    / { text = text substr($0, 5) "\n"; if ($0 ~ pattern) found = 1; next }
    /^$/ { if (text != "") text = text "\n"; next }
    { if (found) exit; text = "" }
    END { if (found) printf "%s", text }' "$root/$1"
}

lines() { # COMMAND PER LINE on standard input: each must succeed
  local line
  while IFS= read -r line; do
    [ -n "$line" ] || continue
    echo "\$ $line"
    eval "$line" </dev/null || return 1
  done
}
