# Sourced by scripts/simulate: keeps a copy of the sources with all mutants in it, and writes edits of it back as patches.
# shellcheck shell=bash
#
# tests/Mutants mirrors the tree. FILE.patch there changes FILE, and a C# file there is added to the copy as it is.
#
# The copy is a git repository without commits. Its index "saved" holds the copy as it was prepared or last saved. That
# reveals unsaved edits, and lets an update touch only the files that differ, which keeps builds incremental. The index
# "plain" holds the same sources without mutants, together with the patches that the copy was made from.

: "${root:?scripts/lib/stages.sh sets it}"
patches=$root/tests/Mutants
mutants=$root/artifacts/mutants
repair_advice="Make the changes of each .rej file in the file beside it, delete the .rej file, and run scripts/simulate --save-mutants."

# Many people have told git to ignore .rej files everywhere.
copy_git() { git -C "$mutants" -c core.excludesFile=/dev/null "$@"; }

# index_git NAME ARGUMENT...: git with that index of the copy.
index_git() { GIT_INDEX_FILE=$mutants/.git/$1.index copy_git "${@:2}"; }

# tree_git ARGUMENT...: git on the real sources, with the index "plain".
tree_git() { index_git plain -C "$root" --git-dir="$mutants/.git" --work-tree=. "$@"; }

edited_files() { index_git saved ls-files --modified --others --exclude-standard; }

# check_repairs: fails while the copy has rejected hunks.
check_repairs() {
  local rejected
  rejected=$(edited_files | sed -n 's|.*\.rej$|    artifacts/mutants/&|p')
  [ -n "$rejected" ] || return 0
  printf 'simulate: a repair is not finished:\n%s\n%s\n' "$rejected" "$repair_advice" >&2
  return 1
}

# prepare_mutants: brings the copy up to date. Fails if that would lose edits, or if a patch needs repair.
prepare_mutants() {
  local file blob stale=()
  [ -d "$mutants/.git" ] || git init --quiet "$mutants"
  check_repairs || return
  if [ -n "$(edited_files)" ]; then
    echo "simulate: artifacts/mutants has edits that are not saved:" >&2
    edited_files | sed 's/^/    /' >&2
    echo "Keep them with scripts/simulate --save-mutants, or discard them and the build with rm -rf artifacts/mutants." >&2
    return 1
  fi
  tree_git add --all
  index_git next read-tree "$(index_git plain write-tree)"
  index_git next rm --cached --force --quiet -r tests/Mutants
  while IFS= read -r file; do
    blob=$(copy_git hash-object -w "$file")
    index_git next update-index --add --cacheinfo "100644,$blob,${file#"$patches"/}"
  done < <(find "$patches" -name '*.cs')
  while IFS= read -r file; do
    index_git next apply --cached "$file" 2>/dev/null || stale+=("$file")
  done < <(find "$patches" -name '*.patch')
  index_git saved read-tree --reset -u "$(index_git next write-tree)"
  ((${#stale[@]} > 0)) || return 0

  echo "simulate: the code has changed under some patches of tests/Mutants:" >&2
  for file in "${stale[@]}"; do
    apply_what_fits "$file" >&2
  done
  echo "$repair_advice" >&2
  return 1
}

# apply_what_fits PATCH: leaves the other hunks in a .rej file, and says where that is.
apply_what_fits() {
  local file=${1#"$patches"/}
  file=${file%.patch}
  if [ -f "$mutants/$file" ]; then
    copy_git apply --reject "$1" 2>/dev/null || echo "    artifacts/mutants/$file.rej"
  else
    echo "    $file is gone. Make the changes of tests/Mutants/$file.patch where that code now is in the copy, and delete that patch."
  fi
}

# A rejected hunk that was deleted instead of repaired leaves its switch behind.
warn_of_unused_switches() {
  local name
  comm -23 <(grep -rhoE --include='*.cs' '\w+ = false' "$patches" | cut -d ' ' -f 1 | sort -u) \
    <(grep -rhoE --include='*.patch' 'Mutants\.\w+' "$patches" | cut -d . -f 2 | sort -u) |
    while read -r name; do
      echo "simulate: no patch uses $name. Put its bug into the copy and save again; git diff tests/Mutants shows a hunk that was lost." >&2
    done
}

# save_mutants: writes only the patches of edited files, so that it cannot undo what a merge has brought to the others.
save_mutants() {
  local file plain edited
  [ -d "$mutants/.git" ] || { echo "simulate: there is no copy to save; make one with scripts/simulate --edit-mutants" >&2; return 1; }
  check_repairs || return
  edited=$(edited_files)
  [ -n "$edited" ] || { echo "artifacts/mutants has no edits"; return 0; }
  if grep -qv '\.cs$' <<<"$edited"; then
    echo "simulate: only C# files can be saved. Delete or restore these, and make such changes in the tree itself:" >&2
    grep -v '\.cs$' <<<"$edited" | sed 's|^|    artifacts/mutants/|' >&2
    return 1
  fi
  plain=$(index_git plain write-tree)
  while IFS= read -r file; do
    [ -n "$(tree_git ls-files --modified --others -- "tests/Mutants/$file"{,.patch})" ] || continue
    echo "simulate: tests/Mutants has changed for $file since the copy was made, and saving would undo that." >&2
    echo "Move artifacts/mutants elsewhere, run scripts/simulate --edit-mutants, and carry your edits over from the old copy." >&2
    return 1
  done <<<"$edited"
  index_git next read-tree "$(index_git saved write-tree)"
  index_git next add --all
  while IFS= read -r file; do
    mkdir -p "$(dirname "$patches/$file")"
    rm -f "$patches/$file" "$patches/$file.patch"
    if ! copy_git cat-file -e "$plain:$file" 2>/dev/null; then
      [ ! -f "$mutants/$file" ] || cp "$mutants/$file" "$patches/$file"
    elif ! index_git next diff-index --cached --quiet "$plain" -- "$file"; then
      # The hashes of the files and the headings of the hunks would only cause conflicts.
      index_git next diff-index --cached -U1 "$plain" -- "$file" | sed -E '1,2d; s/^(@@ [^@]* @@).*/\1/' >"$patches/$file.patch"
    fi
    tree_git update-index --add --remove -- "tests/Mutants/$file"{,.patch}
    index_git saved update-index --add --remove -- "$file"
    echo "saved the mutants of $file"
  done <<<"$edited"
  warn_of_unused_switches
}
