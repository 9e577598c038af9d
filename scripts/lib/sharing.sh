# Tests of the clusters kv and disk of docs/production.md, which share log0 on host0. They run with real systemd in
# scripts/checks/test-systemd, and with its stand-in in scripts/test-machines.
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

# restore_from_backup NAME HOST FLAG...: as a cluster of one node, on that machine.
restore_from_backup() {
  echo "root@$2" >one.txt
  { Client backup -out "$1-backup" -keyring "$1/keys" && Client cluster shutdown -dir "$1" -yes &&
    ssh "$2" 'rm -rf /var/lib/chorus/node* /var/lib/chorus/log0/log0' && mv "$1"/plan{,.old} &&
    Client cluster boot 1 -on systemd:one.txt -dir "$1" -from "$1-backup" "${@:3}" &&
    Client cluster attach log0 -of kv -dir disk -yes; } || fail "cannot restore $1"
}

# interrupt_attach: once the owner's plan has the guest, any start of the Logger opens the recording under that name.
interrupt_attach() {
  local recording=/var/lib/chorus/log0/disk-log0
  ssh host0 "mv $recording $recording.own && mv $recording.replaced-* $recording" || fail "no recording of another cluster"
  cp sbin/systemctl sbin/working
  # shellcheck disable=SC2016 # that script expands them
  printf '#!/bin/sh\n[ "$1" != stop ] && exec working "$@"\n' >sbin/systemctl
  refused 1 'a command failed' Client cluster attach log0 -of kv -dir disk -yes
  cp sbin/working sbin/systemctl
  { grep -q ^guest= kv/plan && ssh host0 test ! -e $recording; } || fail "the guest's keys would open another cluster's recording"
  ssh host0 mv $recording.own $recording
}

# test_taken_machine: host3 has two Loggers of kv, and then returns with the keys of disk.
test_taken_machine() {
  step "a machine that another cluster has taken counts as lost"
  local before pid files='find /etc/chorus-launch -type f -exec cksum {} + | sort'
  { ssh host3 'mv /etc/chorus-launch /opt/of-disk && rm -r /etc/systemd/system/chorus*' &&
    Client cluster launch log1 -dir kv -host root@host3 && Client cluster launch log2 -dir kv -host root@host3 &&
    ssh host3 'rm -r /etc/chorus-launch && mv /opt/of-disk /etc/chorus-launch' &&
    ssh host3 'systemctl stop chorus-logger@log1 && systemctl stop chorus-logger@log2'; } || fail "cannot prepare host3"
  before=$(ssh host3 "$files")
  refused 1 'host3 belongs to a cluster' Client cluster shutdown -dir kv -yes
  refused 1 'host3 belongs to a cluster' Client cluster launch log1 -dir kv
  Client access revoke audit -keyring kv/keys || fail "cannot revoke"
  refused 1 'The other servers have them' Client cluster push -dir kv
  ! recovers 14500 kv-audit '.*' || fail "the revocation has not reached the other machines"
  wait_for 60 Client members remove log1 -keyring kv/keys || fail "log1 stays a member"

  step "so does that of the first node and the shared Logger, with services that seem installed by hand"
  pid=$(logger_pid)
  # Its node still runs here, and must not lead without the new keys.
  { Client members demote node0 -keyring kv/keys && ssh host0 mv /etc/chorus-launch /etc/of-kv; } || fail "cannot prepare host0"
  refused 0 'left alone' Client cluster launch log1 -dir kv -host root@host1
  ssh host1 'grep -rq "join. .host1:" /etc/systemd/system/chorus-logger@log1*' || fail "log1 joins through the wrong machine"
  Client cluster remove disk-log0 -of kv -dir disk -yes >said 2>&1 || fail "cannot remove the guest: $(cat said)"
  { grep -q 'left alone' said && grep -q 'disk-log0 was removed; its data' said; } || fail "a wrong report: $(cat said)"
  [ "$(logger_pid)" = "$pid" ] || fail "the other cluster's Logger was restarted"
  { ssh host0 'mv /etc/of-kv /etc/chorus-launch && systemctl stop chorus-logger@log0' &&
    Client cluster attach log0 -of kv -dir disk -yes; } || fail "the guest cannot return"
  refused 0 'log2 was removed; its data' Client cluster remove log2 -dir kv -yes
  Client cluster remove log1 -dir kv -yes || fail "cannot remove log1"
  { ssh host3 'systemctl is-enabled chorus-logger@log1 && systemctl is-enabled chorus-logger@log2' &&
    [ "$(ssh host3 "$files")" = "$before" ]; } || fail "the other cluster's machine was changed"
}

test_changes_with_guest() {
  step "each cluster changes by itself"
  local pid
  pid=$(logger_pid)
  refused 3 'a Logger has other ports' Recovery -recov host0:14500 -keyring disk/keys
  refused 1 'First run remove disk-log0' Client cluster remove log0 -dir kv -yes
  refused 1 'would not start' Client cluster upgrade -dir disk -set slots=1000
  refused 2 'while a Logger is shared' Client cluster upgrade -dir kv -set tls-client-ca=ca.pem
  refused 2 'cannot share a Logger' Client cluster add-group -dir kv
  refused 2 'ends the recording disk-log0' Client cluster shutdown -dir kv
  { Client cluster remove node0 -dir disk -yes && Client cluster remove 2 -dir disk -yes && Client cluster upgrade -dir disk; } ||
    fail "the guest does not work without node0"
  [ "$(logger_pid)" = "$pid" ] || fail "the guest has restarted the Logger"
  Client cluster upgrade -dir kv -kafka 9092 -set nice=3 || fail "the owner's upgrade failed"
  Client set 8 eight -keyring disk/keys || fail "no write"
  both_recover 1 2

  test_taken_machine

  step "each is restored"
  restore_from_backup disk host4 -program DiskStorage -- -slots 10000
  restore_from_backup kv host0 -loggers 1
  [[ $(ssh host0 ls /var/lib/chorus/log0 | xargs) == 'disk-log0 disk-log0.replaced-'+([0-9.-])' log0' ]] ||
    fail "not exactly one recording was set aside"
  { Client set 9 nine -keyring disk/keys && Client set again yes -keyring kv/keys; } || fail "no write"
  both_recover 2 3

  step "the guest leaves, returns and leaves in two steps, and the Logger goes"
  guide 'remove disk-log0'
  { wait_for 60 recovers 14500 kv/keys 2 && ssh host0 'test ! -e /etc/chorus-guests/disk-log0'; } || fail "the guest has not left"
  interrupt_attach
  Client cluster attach log0 -of kv -dir disk -yes || fail "the guest cannot return"
  both_recover 2 3
  { Client cluster remove disk-log0 -dir kv -yes && Client cluster remove disk-log0 -dir disk -yes &&
    Client cluster remove log0 -dir kv -yes && Client cluster upgrade -dir kv; } || fail "cannot remove the Logger"
  ! { Client members list -keyring kv/keys; Client members list -keyring disk/keys; } | grep log0 || fail "it is still a member"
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
