# The part of tests/Machines/test-machines that follows "Move a team to its own cluster" of docs/sharding.md.
# shellcheck shell=bash
# shellcheck disable=SC2016,SC2029 # handlers expand their own variables; commands for ssh expand here

# shellcheck source=tests/Machines/production.sh
. "${root:?scripts/lib/stages.sh sets it}/tests/Machines/production.sh"

secret=salary-of-another-team

# moving PATTERN: runs the block of the guide that has such a line.
moving() {
  local commands
  commands=$(block docs/sharding.md "$1")
  { [ -n "$commands" ] && lines <<<"$commands"; } || fail "the block with '$1' is missing, or has failed"
}

# The README's worker, with the team's prefix and keyring.
build_worker() {
  local libraries=$root/Client/bin/Release/net11.0
  mkdir kitchen
  block README.md AddChorusConsumer |
    sed -E 's/"(orders|bills|served)/"shop.\1/g; s/"127.0.0.1:11000[^"]*"/ChorusClientOptions.FromKeyring(args[0])/' >kitchen/Program.cs
  cat >kitchen/kitchen.csproj <<PROJECT
<Project Sdk="Microsoft.NET.Sdk.Web">
  <PropertyGroup><TargetFramework>net11.0</TargetFramework><ImplicitUsings>enable</ImplicitUsings></PropertyGroup>
  <ItemGroup><Reference Include="$libraries/Chorus.*.dll;$libraries/Google.Protobuf.dll" /></ItemGroup>
</Project>
PROJECT
  dotnet build kitchen -o worker -v quiet -p:UseAppHost=false --disable-build-servers || fail "the worker does not build"
}

messages_of() { Client subscribe "$1" -keyring "$2" -stop-at-end; }
has_bills() { (($(messages_of shop.bills "$1" 2>/dev/null | wc -l) >= $2)); }

# serve KEYRING COUNT: the team's programs handle the orders up to that number, and stop.
serve() {
  local worker
  dotnet worker/kitchen.dll "$1" >>journal-worker 2>&1 &
  worker=$!
  wait_for 120 has_bills "$1" "$2" || fail "the worker does not bill"
  kill "$worker"
  wait "$worker"
  Client work shop.orders -consumer packers -keyring "$1" -stop-at-end -- \
    sh -c 'read -r order; [ "$order:$0" != 2:shop-keys ] || exit 65; echo "$order" >>packed' "$1" </dev/null
  (cd "$1" && timeout 120 kcat -F librdkafka.properties -G shop.audit -X auto.offset.reset=earliest -e -q shop.orders) \
    >>audited || fail "the Kafka group does not read"
}

fill_old_cluster() {
  local -x CHORUS_KEYRING=prod/keys
  seq -f "set pay.$secret/%.0f $secret" 300 | Client repl >/dev/null && Client set -hex ff0a20 00 &&
    Client set 'shop.with space' kept && Client publish pay.runs "$secret" -after 9h &&
    Client topic create pay.table -compact -compact-within 1s &&
    seq -f "$secret:%.0f" 9 | Client publish pay.table -key-separator : &&
    seq -f "$secret %.0f" 30000 >large && Client publish pay.large -file large &&
    printf 'catalogue %s,' {1..40000} >catalogue && Client publish shop.large -file catalogue &&
    seq 5 | Client publish shop.orders
}

check_new_cluster() {
  local host expected
  expected=$(seq 12)
  [ "$(messages_of shop.bills new-shop-keys)" = "$expected" ] || fail "bills are lost or doubled"
  [ "$(Client ls shop.served/ -keyring new-shop-keys | wc -l)" = 12 ] || fail "the worker's keys are wrong"
  [ "$(sort -n packed)" = "$expected" ] || fail "the queue has done: $(xargs <packed)"
  [ "$(cat audited)" = "$expected" ] || fail "the Kafka group has read: $(xargs <audited)"
  [ "$(messages_of shop.large new-shop-keys)" = "$(cat catalogue)" ] || fail "the large message is lost"
  [ "$(messages_of shop.reminders new-shop-keys | xargs)" = '10s 120s' ] || fail "a timer has fired twice"
  [ "$(Client timer list shop.reminders -keyring new-shop-keys -o json | wc -l)" = 1 ] || fail "the last timer is lost"
  ssh host3 "grep -rq $secret /var/lib" || fail "the search does not find the text even in the old cluster"
  for host in host0 host1 host2; do
    ssh "$host" grep -rq catalogue /var/lib || fail "$host lacks the team's data"
    ssh "$host" grep -rl "$secret" /var/lib /opt
    (($? == 1)) || fail "$host has another team's data, or cannot be searched"
  done
  ! grep -rl "$secret" shop || fail "the launch folder has another team's data"
}

test_move() {
  local delay cluster
  prepare_production
  build_worker
  step "a cluster of two teams"
  echo host3 >hosts.txt
  printf 'host%s\n' 0 1 2 >shop-hosts.txt
  { Client cluster boot 1 -on systemd:hosts.txt -dir prod -loggers 1 -kafka 9092 -- -history &&
    Client cluster admit shop -dir prod -role writer -prefix shop. -out shop-keys && fill_old_cluster; } ||
    fail "cannot set up the old cluster"
  serve shop-keys 5
  seq 6 9 | Client publish shop.orders -keyring shop-keys
  for delay in 10s 120s 9h; do Client publish shop.reminders "$delay" -after "$delay" -keyring shop-keys; done

  step "the move"
  moving 'access revoke'
  moving 'prefixes='
  moving '<other-topics'
  moving 'boot 3'
  # A timer that fired between the two halves of the comparison would be a difference.
  for cluster in prod shop; do
    timeout 180 Client subscribe shop.reminders -keyring "$cluster/keys" -from start -count 2 || fail "$cluster lacks a timer"
  done
  moving diff
  Client publish shop.orders late -keyring prod/keys
  ! block docs/sharding.md diff | lines || fail "the comparison misses a late publish"
  offsets shop | grep -F '["shop.orders","kitchen",[5]]' || fail "the guide compares no offsets"
  seq 10 12 | Client publish shop.orders -keyring new-shop-keys
  Client consumer replay shop.orders packers -alone -keyring new-shop-keys || fail "the dead job cannot be replayed"
  serve new-shop-keys 12
  moving 'rm -r'

  step "both clusters afterwards"
  check_new_cluster
  [ "$(Client ls -keyring prod/keys | wc -l)" = 301 ] || fail "the old cluster has the wrong keys"
  [ "$(Client topic list -keyring prod/keys -o json | jq -r .topic | xargs)" = 'pay.large pay.runs pay.table' ] ||
    fail "the old cluster has the wrong topics"
}
