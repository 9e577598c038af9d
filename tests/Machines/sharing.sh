# Tests of a shared Logger: on the emulated machines of tests/Machines/test-systemd, and with a bucket in
# tests/Machines/test-machines. The others are in tests/Machines/sharing.py.
# shellcheck shell=bash
# shellcheck disable=SC2029 # commands for ssh expand here

# recovers PORT KEYRING KEYS [FLAG...]: Recovery finds that many keys at the Logger.
recovers() { timeout 60 Recovery -recov "host0:$1" -keyring "$2" "${@:4}" </dev/null 2>&1 | grep -E "^keys +$3\$"; }
both_recover() { { wait_for 120 recovers 14500 kv/keys "$1" && wait_for 120 recovers 14501 disk/keys "$2"; } || fail "a recording lacks keys"; }
logger_pid() { ssh root@host0 systemctl show -p MainPID chorus-logger@log0 | grep MainPID; }

# is_closed_to OWN PORT OTHER: the other cluster's callers are refused, although they know this one's public keys.
is_closed_to() {
  local key
  rm -rf mixed && cp -a "$3/keys" mixed && cp "$1/keys/server.key" "$1/tls/ca.crt" "$3-audit/token" mixed
  for key in client node0; do ! recovers "$2" mixed '.*' -as $key || fail "the key $key of $3 opens the recording of $1"; done
  [ "$(http_status mixed "host0:$(($2 + 4000))") $(http_status "$1-audit" "host0:$(($2 + 4000))")" = '401 200' ] ||
    fail "the recording of $1 does not admit exactly its own tokens"
}

# test_attachment KEYS: each cluster has that many keys after the guide's writes.
test_attachment() {
  step "one Logger for both"
  local name pid
  refused 2 'root on root@host0' Client cluster attach log0 -of kv -dir disk
  guide 'cluster attach'
  both_recover "$1" "$1"

  step "the callers of each, and a revocation in one"
  pid=$(logger_pid)
  for name in kv disk; do Client cluster admit audit -dir $name -role reader -out $name-audit || fail "$name admits no one"; done
  is_closed_to kv 14500 disk
  is_closed_to disk 14501 kv
  recovers 14501 disk-audit "$1" || fail "the guest's reader is refused"
  { Client access revoke audit -keyring disk/keys && Client cluster push -dir disk | grep disk-log0; } || fail "no push to the Logger"
  only_guest_is_revoked
  [ "$(logger_pid)" = "$pid" ] || fail "a push has restarted the Logger"
}

only_guest_is_revoked() {
  { recovers 14500 kv-audit '.*' && ! recovers 14501 disk-audit '.*' && [ "$(http_status disk-audit host0:18501)" = 401 ]; } ||
    fail "the revocation does not hold in exactly one recording"
}

# test_guest_from_bucket: after start_minio, on host3 and host4. The guest is a Kvstore, so that it has a history too.
test_guest_from_bucket() {
  step "a guest is restored from its owner's bucket"
  local id bucket=s3://chorus/shared
  local attach=(Client cluster attach log0 -of owner -dir guest -yes) boot=(Client cluster boot 1 -on systemd:guest.txt -dir guest)
  echo root@host3 >owner.txt
  echo root@host4 >guest.txt
  { Client cluster boot 1 -on systemd:owner.txt -dir owner -loggers 1 -logger-env bucket.env -- -bucket $bucket -bucket-every 200ms &&
    "${boot[@]}" && "${attach[@]}"; } || fail "no shared Logger"
  local -x CHORUS_KEYRING=guest/keys CHORUS_SERVERS=host4:11000
  { Client set greeting hello && seq 100 | Client publish orders && wait_for 60 is_uploaded host4:11000 &&
    Client topic trim orders -before end && wait_for 60 is_uploaded host4:11000; } || fail "the guest has no backup"
  id=$(recorded_cluster)
  { Client cluster shutdown -dir guest -yes && ssh host4 rm -r /var/lib/chorus/node0 && mv guest/plan{,.old} &&
    "${boot[@]}" -loggers 1 -logger-env bucket.env -from $bucket -cluster "$id" && "${attach[@]}"; } || fail "cannot restore the guest"
  refused 0 'guest-log0 continues the backup' Client cluster remove log0 -dir guest -yes
  [ "$(Client get greeting)" = hello ] || fail "the restored guest lacks a key"
  [ "$(Client subscribe orders -from 0 -stop-at-end)" = "$(seq 100)" ] || fail "the shared Logger lacks the guest's history"
  { Client set after yes && wait_for 60 is_uploaded host4:11000 &&
    Client restore $bucket -bucket-insecure -cluster "$(recorded_cluster)" -id drill -data drill -o json | grep '"keys":2'; } ||
    fail "the guest's backup does not go on"
  CHORUS_KEYRING=owner/keys wait_for 60 is_uploaded host3:11000 || fail "the owner's backup does not go on"
}
recorded_cluster() { ssh host3 cat /var/lib/chorus/log0/guest-log0/node | sed -n 's/^cluster //p'; }
