# A machine's part of a launch folder: /etc/chorus-launch, or a guest's folder in /etc/chorus-guests. The services can
# read it, but not change it. These functions run as root.
# shellcheck shell=sh

# The unit that waits for a volume does not count, because it runs no server.
has_server_units() { [ -e /etc/systemd/system/chorus@.service ] || [ -e /etc/systemd/system/chorus-logger@.service ]; }

# look_at_folder FOLDER: says its revisions, or "absent", or "by hand" if the machine has services that the tool did
# not install.
look_at_folder() {
  command -v systemctl >/dev/null || fail 'systemd is not installed'
  say_revisions "$1"
  if [ ! -d /etc/chorus-launch ] && has_server_units; then say 'by hand'
  elif [ ! -d "$1/keys" ]; then say absent
  fi
}

# pack_folder FOLDER: says it as an archive in base64, if it exists.
pack_folder() { [ ! -d "$1/keys" ] || tar -cC "$1" . | base64 | say_input; }

# identify SERVER: says the id of this boot, and the public key that the machine has for that server.
identify() {
  say "$(cat /proc/sys/kernel/random/boot_id)"
  say "$(grep -s public-key "/etc/chorus-launch/keys/$1.key")"
}

# install_folder FOLDER <ARCHIVE: makes the folder equal to "files" in the archive, but for the files listed in "keep".
install_folder() {
  to=$1
  PATH=$PATH:/usr/sbin
  umask 022
  mkdir -p "${to%/*}" || exit 1
  umask 077
  # The files are unpacked on the same file system, so that they can be renamed into place.
  mkdir -p "$to" && new=$(mktemp -d "$to.XXXXXX") || exit 1
  trap 'rm -rf "$new"' EXIT
  cd "$new" && tar -xzf - && exec 9<"$to" && flock 9 || exit 1
  refuse_outdated
  id chorus >/dev/null 2>&1 ||
    useradd --system --user-group --home-dir /var/lib/chorus --shell /usr/sbin/nologin chorus || exit 1
  while IFS= read -r kept; do
    [ ! -e "$to/$kept" ] || [ -e "files/$kept" ] || cp "$to/$kept" "files/$kept" || exit 1
  done <keep
  # A copy that was killed has left its secrets behind.
  find "$to".?????? -maxdepth 0 -type d -mmin +60 -exec test -e {}/others ';' -exec rm -rf {} +
  cd files && move_into_place
}

refuse_outdated() {
  [ ! -s "$to/keys/revisions" ] || tail -n 1 "$to/keys/revisions" | grep -qxFf - files/keys/revisions ||
    fail 'another copy of the folder has just changed this machine'
  # Under two names, a machine would get two sets of secret keys, each of which deletes the other.
  [ ! -s "$to/machine" ] || ! grep -qxFf "$to/machine" others ||
    fail "the cluster already has this machine as $(cat "$to/machine")"
  # No command deletes a list of revocations, so a keyring that lacks one is an old copy, whatever the revision says.
  for list in "$to"/keys/trusted/*.revoked; do
    [ ! -e "$list" ] || [ -e "files/keys/trusted/${list##*/}" ] ||
      fail "your keyring is out of date: it lacks $list. Use a newer one, or copy that file into it"
  done
}

move_into_place() {
  chown -R root:chorus . && find . -type f ! -name logger.env -exec chmod 640 {} + && find . -type f -exec sync {} + &&
    install -d -m 750 -g chorus "$to" "$to/tls" "$to/keys" "$to/keys/trusted" || exit 1
  # The revision goes first, so that even an interrupted copy shuts out older folders.
  mv -f keys/revisions "$to/keys/revisions" || exit 1
  for folder in keys/trusted keys tls .; do
    for old in "$to/$folder"/* "$to/$folder"/.*; do
      [ ! -f "$old" ] || [ -e "$folder/${old##*/}" ] || [ "$old" = "$to/keys/revisions" ] || rm "$old" || exit 1
    done
    [ ! -d $folder ] || find $folder -maxdepth 1 -type f -exec mv -f -t "$to/$folder" {} + || exit 1
    sync "$to/$folder" || exit 1
  done
}

# remove_guest NAME: its keys. The recording stays.
remove_guest() { rm -rf "/etc/chorus-guests/${1:?}"; }

# claim_recording DIRECTORY CLUSTER-ID SUFFIX: says "kept" if it records that cluster, and otherwise moves it aside.
claim_recording() {
  if grep -qsF "$2" "$1/node"; then say kept
  elif [ -e "$1" ]; then mv "$1" "$1$3" && say moved
  fi
}
