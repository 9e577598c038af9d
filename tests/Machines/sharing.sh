# Tests of a shared Logger on the emulated machines of tests/Machines/test-systemd. The others are in tests/Machines/walks.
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
