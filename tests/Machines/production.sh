# The part of tests/Machines/test-machines that follows docs/production.md, with real sshd, sudo, MinIO and Prometheus.
# shellcheck shell=bash
# shellcheck disable=SC2029 # commands for ssh expand here

: "${root:?scripts/lib/stages.sh sets it}" "${folder:?isolate sets it}"

# start_sshd NUMBER: through the stand-in for ssh. The accounts exist only in the /etc of that machine.
start_sshd() {
  ssh "host$1" "sed -i 's|^root:.*|root:*:0:0::/:/bin/sh|' /etc/passwd && sed -i 's|^root:[^:]*|root:*|' /etc/shadow &&
    useradd -l -p '*' -d / -s /bin/sh deploy && echo 'deploy ALL=NOPASSWD: ALL' >/etc/sudoers.d/deploy &&
    echo '127.0.0.1 $HOSTNAME' >>/etc/hosts &&
    /usr/sbin/sshd -f /dev/null -h $folder/ssh/host -o 'AuthorizedKeysFile $folder/ssh/operator.pub' \
      -o 'StrictModes no' -o 'PidFile none'"
}

prepare_production() {
  local number
  { start_machine 4 && start_machine 5 && mkdir ssh /run/sshd && ssh-keygen -q -t ed25519 -N '' -f ssh/host &&
    ssh-keygen -q -t ed25519 -N '' -f ssh/operator; } || fail "cannot make the keys of ssh"
  for number in 0 1 2 3 4 5; do start_sshd "$number" || fail "cannot start sshd"; done
  echo "* $(cat ssh/host.pub)" >ssh/known
  printf '%s\n' "IdentityFile $folder/ssh/operator" "UserKnownHostsFile $folder/ssh/known" 'IdentityAgent none' \
    'BatchMode yes' 'KexAlgorithms curve25519-sha256' >ssh/config
  printf '#!/bin/sh\nexec /usr/bin/ssh -F %s "$@"\n' "$folder/ssh/config" >tools/ssh
  PATH=$folder/bin:$PATH
  # A release that differs in one file.
  mkdir next && cp -a bin next
  next=next/bin/lib/Kvstore/Kvstore
  [ -e "$next" ] || next=next/bin/Kvstore
  echo next >>"$next"
  start_minio
}

cluster() { Client cluster "$1" -dir prod "${@:2}"; }
servers() { cluster client-url; }
pid_of() { ssh "$1" systemctl show "chorus@$2" | sed -n 's/^MainPID=//p'; }
has_restarted() { [[ $(pid_of "$1" "$2") != @(0|"$3") ]]; }
runs_next() { cmp -s "$next" "/proc/$(pid_of "$1" "$2")/exe"; }
# serves_certificate HOST PORT: the one in the launch folder, and a strict client accepts it.
serves_certificate() {
  local verify=-verify_hostname
  [[ $1 != [0-9]* ]] || verify=-verify_ip
  [ "$(openssl s_client -connect "$1:$2" -CAfile load-keys/ca.crt -x509_strict "$verify" "$1" -verify_return_error \
    </dev/null 2>/dev/null | openssl x509 -noout -serial)" = "$(openssl x509 -noout -serial -in "prod/tls/$1.pem")" ]
}
prometheus_finds() { curl -s localhost:9090/api/v1/query --data-urlencode "query=$1" | grep '"value"' >/dev/null; }
unplug() { ip link set "host1$1" down && ip neighbour flush dev switch; }
plug_in() { ip link set "host1$1" up && wait_for 60 ssh "host$1" true; }
write_bucket_key() {
  block docs/production.md AWS_REGION= | sed "s/chorus-secret/$AWS_SECRET_ACCESS_KEY/" >bucket.env
  printf '%s\n' "AWS_ENDPOINT_URL=$AWS_ENDPOINT_URL" CHORUS_BUCKET_INSECURE=true >>bucket.env
}

test_failed_boots() {
  step "boots that are refused or fail"
  block docs/production.md deploy@host2 >hosts.txt
  refused 2 'default folder' Client cluster boot 3 -on systemd:hosts.txt
  echo host4 >spare.txt
  local boot=(Client cluster boot 1 -on systemd:spare.txt -dir trial)
  ssh host4 touch /etc/systemd/system/chorus@.service
  refused 1 'installed by hand' "${boot[@]}"
  ssh host4 rm /etc/systemd/system/chorus@.service
  # shellcheck disable=SC2016 # the server must get this text as it is
  refused 1 '%i ${HOME} "4G' "${boot[@]}" -- -snapshot '%i ${HOME} "4G'
  { [ "$(ls trial)" = plan.lock ] && ssh host4 'test ! -e /etc/chorus-launch -a ! -e /opt/chorus-launch/current'; } ||
    fail "the refused boot has left something behind"
  refused 1 'node0 does not start (its process has exited); its last output: error:' "${boot[@]}" -- -logfolder /opt/closed
  new_volume host4 /var/lib/chorus/node0 && ssh host4 touch /var/lib/chorus/node0/kept
  refused 2 -yes "${boot[@]}"
  { "${boot[@]}" -yes && ssh host4 'ls /var/lib/chorus/node0.failed-*/kept'; } || fail "the corrected boot failed"
  { Client cluster shutdown -dir trial -yes && ssh host4 'rm -r /etc/chorus-launch /etc/systemd/system/chorus@.service'; } ||
    fail "cannot free host4"
}

test_first_write() {
  step "two commands, and the first write"
  write_bucket_key
  guide 'boot 3 -on systemd'
  guide 'admit shop'
  guide 'kcat -F'
  { cluster admit billing -role writer -prefix billing. -consume shop.orders &&
    Client subscribe shop.orders -consumer billing -count 1 -keyring billing-keys; } || fail "billing cannot consume"
  refused 1 "but not publish" Client publish shop.orders forged -keyring billing-keys
  export CHORUS_KEYRING=prod/keys
  Client status || fail "the operator's keyring does not lead to the cluster"
  [ "$(ssh host0 stat -c %a /etc/chorus-launch/logger.env)" = 600 ] || fail "host0 shows the bucket's key"
  ! grep -q chorus-secret prod/plan journal-* || fail "the plan or a log has the bucket's key"
  [ "$(ssh host1 "cd /etc/chorus-launch && grep -rlE 'secret|PRIVATE' | sort" | xargs)" = \
    'keys/node1.key_secret keys/server.key_secret tls/host1.pem' ] || fail "host1 has secrets of others"
  ! ssh deploy@host1 ls /etc/chorus-launch 2>/dev/null || fail "another account can read the keys"
  if command -v systemd-analyze >/dev/null; then
    ! ssh host0 "systemd-analyze verify --man=no chorus@node0.service chorus-logger@log0.service 2>&1 | grep chorus" ||
      fail "systemd does not accept the units"
  fi
  refused 2 -yes cluster kill 1
  refused 2 -yes cluster remove 2
  CHORUS_YES=true refused 2 -yes cluster shutdown
  refused 2 'drops the flags' cluster upgrade -unset history
  cp prod/plan plan.before
  refused 1 'log0 on root@host0 would not start' cluster upgrade -set logger-nice=high
  cmp prod/plan plan.before || fail "a refused upgrade has changed the plan"
  refused 2 'fail together' cluster launch 3 -host root@host1
  refused 1 'members replace node1' cluster launch 1 -host root@host3
}

test_revocation() {
  step "a revocation, while a machine is down and from a stale folder"
  cp -a prod stale
  mv shop-keys moved-keys
  "$root/tests/Clients/try-keyring" works moved-keys shop. || fail "a client cannot use the folder"
  guide 'access revoke shop'
  "$root/tests/Clients/try-keyring" refused moved-keys shop. || fail "a client is still admitted"
  refused 1 'out of date' Client cluster push -dir stale
  refused 1 'out of date' Client cluster shutdown -dir stale -yes
  mv prod/keys current-keys && cp -a stale/keys prod
  refused 1 'out of date' cluster push
  cp current-keys/revisions prod/keys
  refused 1 'shop.revoked' cluster push
  rm -r prod/keys && mv current-keys prod/keys
  local address
  for address in host0:18000 host1:18001 host2:18002 host0:18500; do
    [ "$(http_status moved-keys $address)" = 401 ] || fail "$address admits the revoked token"
  done
  unplug 0
  refused 1 'cannot reach root@host0' cluster admit late -role reader
  [ "$(http_status late-keys host2:18002)" = 200 ] || fail "the push has stopped at the machine that is down"
  plug_in 0
  { cluster admit late && [ "$(http_status late-keys host0:18000)" = 200 ]; } || fail "admit does not continue"
}

test_renewal() {
  step "new certificates"
  local pid number
  pid=$(pid_of host1 node1)
  guide 'push -dir prod -renew'
  for number in 0 1 2; do
    ! cmp -s {prod,stale}/tls/host$number.pem || fail "the certificate of host$number is the old one"
    wait_for 60 serves_certificate host$number 1800$number || fail "host$number does not serve its new certificate"
  done
  [ "$(pid_of host1 node1)" = "$pid" ] || fail "push has restarted a server"
}

test_upgrade() {
  step "an upgrade that is interrupted, a crash, and the rest of the upgrade"
  local upgrade pid number
  next/bin/Client cluster upgrade -dir prod -programs next/bin >upgrading &
  upgrade=$!
  wait_for 600 grep -q restarting upgrading || fail "the upgrade does not begin"
  kill -KILL "$upgrade"
  wait "$upgrade" 2>/dev/null
  # The Logger goes first, unless a node is in trouble.
  if grep -q 'restarting node1' upgrading; then number=2; else number=1; fi
  pid=$(pid_of host$number node$number)
  { cluster kill $number -yes && wait_for 60 has_restarted host$number node$number "$pid"; } || fail "no restart after a crash"
  cluster launch $number || fail "the crashed node does not respond"
  ! runs_next host$number node$number || fail "a crash has upgraded a node out of turn"
  guide 'upgrade -dir prod -programs'
  for number in 0 1 2; do runs_next host$number node$number || fail "node$number runs the old program"; done
}

test_replacement() {
  step "the machine of node0 and log0 is lost"
  unplug 0
  wait_for 120 Client members replace node0 || fail "node0 does not count as lost"
  guide 'members replace node0'
  { voters_are 3 && runs_next host3 node0; } || fail "node0 was not replaced"
  [ "$(cd load-keys && timeout 120 kcat -F librdkafka.properties -t shop.orders -C -e -q)" = tea ] ||
    fail "Kafka's client does not work without its first server"
  "$root/tests/Clients/try-keyring" works load-keys shop. || fail "a client does not work without its first server"
  { cluster admit load && serves_certificate host3 18000 && grep -q host3 load-keys/addresses.json; } ||
    fail "the application does not reach the new machine"
  # Its servers still run, and must not disturb the following steps.
  plug_in 0
  ssh host0 systemctl restart --no-block chorus-logger@log0

  step "a fourth node, and three again"
  guide 'launch 3 -dir'
  [ "$(ssh host4 readlink /opt/chorus-launch/current)" = "$(ssh host1 readlink /opt/chorus-launch/current)" ] ||
    fail "host4 has kept the programs of its earlier cluster"
  ! ssh host4 systemctl is-enabled chorus@node3 || fail "the removed node would return at a reboot"
  ! ssh host1 test -e /etc/chorus-launch/keys/trusted/node3.key || fail "the removed node is still trusted"
  refused 1 'has an earlier node3' cluster launch 3 -host root@host4
}

test_alert() {
  step "the bucket's key breaks"
  # The rules are the shipped ones, but do not wait for minutes.
  sed -i 's/ for: .*/ for: 1s/' prod/prometheus/alerts.yml
  sed -i 's/  scrape_interval: .*/&\n  evaluation_interval: 5s/' prod/prometheus/prometheus.yml
  guide 'prometheus --config' >prometheus.log 2>&1 &
  wait_for 180 prometheus_finds 'sum(up) == 4 and sum(up{role="logger"}) == 1' || fail "Prometheus lacks a server"
  wait_for 180 prometheus_finds 'chorus_bucket_impaired == 0' || fail "the new Logger does not upload"
  kill "$(cat minio.pid)" && wait "$(cat minio.pid)"
  start_minio another-secret
  wait_for 300 prometheus_finds 'ALERTS{alertname="ChorusBucketLags",alertstate="firing"}' || fail "no alert"
  printf 'AWS_ACCESS_KEY_ID=half-a-key\nAWS_SECRET_ACCESS_KEY=\n' >half.env
  refused 1 'incomplete key' Client cluster upgrade -dir prod -logger-env half.env
  ! grep -q half-a-key prod/logger.env || fail "the refused key was stored"
  write_bucket_key
  guide 'upgrade -dir prod -logger-env'
  wait_for 180 prometheus_finds 'chorus_bucket_impaired == 0' || fail "the new key does not end the alert"
}

test_lost_folder() {
  step "the folder is lost"
  printf '%s\n' root@host3 root@host1 deploy@host2 >hosts.txt
  rm prod/logger.env
  { cluster push && ssh host3 grep -q AWS_SECRET /etc/chorus-launch/logger.env; } || fail "push has erased the bucket's key"
  rm -r prod/keys
  refused 1 'would shut out' cluster push
  rm -r prod
  refused 1 'was not started from' cluster boot 3 -on systemd:hosts.txt
  rm -r prod
  ssh host1 "echo 'printf Welcome' >/etc/ssh/sshrc"
  guide 'cluster collect'
  [ "$(http_status load-keys host1:18001) $(http_status moved-keys host1:18001)" = '200 401' ] || fail "the grants have changed"
  { cluster admit load && cluster push -renew && wait_for 60 serves_certificate host1 18001; } ||
    fail "the new authority does not take over"
}

test_restore() {
  step "a shutdown, and a restore from the bucket"
  local host before
  before=$(Client get "${counter:?}")
  guide 'shutdown -dir prod'
  { wait_for 180 is_uploaded "$(servers)" && cluster shutdown -yes; } || fail "the bucket lacks writes"
  for host in host1 host2 host3; do ssh $host 'find /var/lib/chorus -mindepth 2 -delete'; done
  guide 'mv prod/plan'
  [ "$(Client get "$counter" -keyring load-keys)" = "$before" ] || fail "the restored cluster lacks writes"
}

test_handover() {
  step "the cluster gets another operator"
  cp -a prod former
  guide 'access rotate'
  cluster admit load || fail "cannot update the application's folder"
  guide 'rm prod/keys/trusted/'
  # The cluster's public key is no secret.
  cp prod/keys/server.key former/keys
  local key
  for key in client node0 log0; do
    ! Client get "$counter" -keyring former/keys -as $key -timeout 5 || fail "the former operator reads as $key"
  done
  Client incr "$counter" -keyring load-keys || fail "the application is shut out"
}

test_laptop() {
  step "the same access on one machine"
  local app=data/secure/app ticket port
  page 'up -secure'
  Client cluster up -dir data/secure || fail "up does not continue the secure cluster"
  (cd $app && echo hello | timeout 120 kcat -F librdkafka.properties -t inbox -k alice -P) || fail "Kafka's client cannot write"
  ticket=$(Client access ticket app inbox -pem $app/signer.pem -key alice -keyring $app) || fail "no ticket"
  for port in 18000 18500; do
    wait_for 60 curl -fs -D headers --cacert $app/ca.crt -H 'Origin: http://localhost:5173' \
      -H "Authorization: Bearer $ticket" "https://localhost:$port/topic/inbox/messages" || fail "port $port refuses the ticket"
    grep -qi '^Access-Control-Allow-Origin' headers || fail "port $port refuses the page"
  done
  Client cluster shutdown -dir data/secure || fail "the secure cluster does not stop"
}

test_production() {
  test_laptop
  test_failed_boots
  test_first_write
  cluster admit load -role writer || fail "cannot admit the load"
  CHORUS_KEYRING=load-keys begin_counting "$(servers)"
  test_revocation
  test_renewal
  test_upgrade
  test_replacement
  test_alert
  test_lost_folder
  end_counting
  test_restore
  test_handover
  step "a machine is known by another address"
  guide 'launch 1 -dir prod -host'
  { cluster push 2>&1 | grep 'Run admit load' && cluster admit load && voters_are 3 && serves_certificate 10.0.0.11 18001; } ||
    fail "the node is not at its new address"
}
