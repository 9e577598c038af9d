# Sourced by scripts/simulate: keeps a copy of the sources with all mutants in it, and writes edits of it back as patches.
# shellcheck shell=bash
#
# tests/Mutants mirrors the tree. FILE.patch there changes FILE, and a C# file there is added to the copy as it is.
#
# The copy is a git repository without commits. Its index holds the copy as it was prepared or last saved, so
# "git diff" there shows the unsaved edits, and an update touches only the files that differ. That keeps its builds
# incremental. A second index holds the same sources without mutants, which is what the patches are compared with.

: "${root:?scripts/lib/stages.sh sets it}"
patches=$root/tests/Mutants
mutants=$root/artifacts/mutants

copy_git() { git -C "$mutants" "$@"; }

# index_git NAME ARGUMENT...: git with another index of the copy.
index_git() { GIT_INDEX_FILE=$mutants/.git/$1.index copy_git "${@:2}"; }

edited_files() { copy_git ls-files --modified --others --exclude-standard; }

# prepare_mutants: brings the copy up to date. Fails if that would lose edits, or if a patch needs repair.
prepare_mutants() {
  local file blob stale=()
  [ -d "$mutants/.git" ] || git init --quiet "$mutants"
  if [ -n "$(edited_files)" ]; then
    echo "simulate: artifacts/mutants has edits that are not saved:" >&2
    edited_files | sed 's/^/    /' >&2
    echo "Keep them with scripts/simulate --save-mutants, or discard them with rm -rf artifacts/mutants." >&2
    return 1
  fi
  GIT_INDEX_FILE=$mutants/.git/plain.index git -C "$root" --git-dir="$mutants/.git" --work-tree=. add --all -- . ':!tests/Mutants'
  index_git next read-tree "$(index_git plain write-tree)"
  while IFS= read -r file; do
    blob=$(copy_git hash-object -w "$file")
    index_git next update-index --add --cacheinfo "100644,$blob,${file#"$patches"/}"
  done < <(find "$patches" -name '*.cs')
  while IFS= read -r file; do
    index_git next apply --cached "$file" 2>/dev/null || stale+=("$file")
  done < <(find "$patches" -name '*.patch')
  copy_git read-tree --reset -u "$(index_git next write-tree)"
  ((${#stale[@]} > 0)) || return 0

  echo "simulate: the code has changed under some patches of tests/Mutants:" >&2
  for file in "${stale[@]}"; do
    apply_what_fits "$file" >&2
  done
  echo "Make the changes of each .rej file in the file beside it, delete the .rej file, and run scripts/simulate --save-mutants." >&2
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

# save_mutants: writes only the patches of edited files, so that it cannot undo what a merge has brought to the others.
save_mutants() {
  local file plain edited
  [ -d "$mutants/.git" ] || { echo "simulate: there is no copy to save; make one with scripts/simulate --edit-mutants" >&2; return 1; }
  edited=$(edited_files)
  [ -n "$edited" ] || { echo "artifacts/mutants has no edits"; return 0; }
  if grep -qv '\.cs$' <<<"$edited"; then
    echo "simulate: only C# files can be saved. Make the changes of each .rej file by hand, then delete or restore these:" >&2
    grep -v '\.cs$' <<<"$edited" | sed 's|^|    artifacts/mutants/|' >&2
    return 1
  fi
  plain=$(index_git plain write-tree)
  copy_git add --all
  while IFS= read -r file; do
    mkdir -p "$(dirname "$patches/$file")"
    rm -f "$patches/$file" "$patches/$file.patch"
    if ! copy_git cat-file -e "$plain:$file" 2>/dev/null; then
      [ ! -f "$mutants/$file" ] || cp "$mutants/$file" "$patches/$file"
    elif ! copy_git diff-index --cached --quiet "$plain" -- "$file"; then
      # The hashes of the files and the headings of the hunks would only cause conflicts.
      copy_git diff-index --cached -U1 "$plain" -- "$file" | sed -E '1,2d; s/^(@@ [^@]* @@).*/\1/' >"$patches/$file.patch"
    fi
    echo "saved the mutants of $file"
  done <<<"$edited"
}
