# Sourced by the tests of deployments: network namespaces that stand for machines, pods and containers. Needs root on Linux.
# shellcheck shell=bash

: "${root:?scripts/lib/stages.sh sets it}"
# shellcheck source=scripts/lib/cluster.sh
. "$root/scripts/lib/cluster.sh" # wait_for
# shellcheck source=tests/Docs/pages.sh
. "$root/tests/Docs/pages.sh"

# isolate ARGUMENT...: starts the script again with its own network, mounts and processes, which all end with it.
# It then runs in the empty folder $folder, at 10.0.0.254, and the file $folder/hosts is its only name service.
isolate() {
  local code=0
  if (($$ != 1)); then
    folder=$(mktemp -d "${TMPDIR:-/tmp}/chorus-hosts.XXXXXXXX") && chmod 755 "$folder" || exit 1
    trap 'rm -rf --one-file-system "$folder"' EXIT
    HOSTS_FOLDER=$folder unshare --mount --net --pid --fork --kill-child --mount-proc "$0" "$@" || code=$?
    exit "$code"
  fi
  trap 'exit 130' INT TERM
  folder=$HOSTS_FOLDER
  cd "$folder" || exit 1
  unset "${!CHORUS_@}"
  echo '127.0.0.1 localhost' >hosts
  # /etc is an overlay, because a mount on one of its files would vanish when a package replaces that file.
  { mount -t tmpfs -o mode=755 run /run && mkdir /run/etc /run/work &&
    mount -t overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/work etc /etc && mount --bind hosts /etc/hosts &&
    printf 'passwd: files\ngroup: files\nhosts: files\n' >nsswitch.conf && mount --bind nsswitch.conf /etc/nsswitch.conf &&
    ip link set lo up && ip link add name switch address 02:00:00:00:00:01 type bridge &&
    ip address add 10.0.0.254/24 dev switch && ip link set switch up; } || fail "cannot set up the namespaces"
}

# use_release: after isolate. Unpacks what scripts/release has made into $folder/release, as the manual says.
use_release() {
  cp -r "$root/artifacts/release" download || fail "there is no archive: run scripts/release"
  (cd download && block docs/packages.md 'sha256sum --check' | { lines && sha256sum --quiet --check SHA256SUMS; }) ||
    fail "the archive is damaged"
  mv download/chorus-*/ release
}

dotnet_folder() { dirname "$(readlink -f "$(command -v dotnet)")"; }

# provide_programs: after isolate. With RELEASE=1, the archive's programs cover bin/, and .NET is gone.
# Otherwise .NET is in $folder/dotnet, where every user can reach it.
provide_programs() {
  local dotnet
  dotnet=$(dotnet_folder)
  mkdir -p dotnet "$root/bin"
  if [ -z "${RELEASE:-}" ]; then
    mount --bind "$dotnet" dotnet
  else
    use_release && mount --bind release/bin "$root/bin" && mount --bind dotnet "$dotnet"
  fi || fail "cannot provide the programs"
}

# fail MESSAGE: also shows the end of each file that the pattern $evidence matches.
fail() {
  local file
  while IFS= read -r file; do tail -v -n 12 "$file" >&2; done < <(compgen -G "${evidence:-}")
  echo "$(basename "$0"): $*" >&2
  exit 1
}

step() { echo "== $SECONDS s: $*"; }

# page PATTERN: runs the first block of the deployment pages that has such a line.
page() {
  local commands document
  for document in deployment launch-tool kubernetes; do
    commands=$(block "docs/$document.md" "$1")
    [ -z "$commands" ] || break
  done
  [ -n "$commands" ] || fail "the deployment pages have no block with '$1'"
  lines <<<"$commands" || fail "the block with '$1' failed"
}

# http_status FOLDER ADDRESS
http_status() {
  curl -s -m 60 -o /dev/null -w '%{http_code}' --cacert "$1/ca.crt" -H "Authorization: Bearer $(cat "$1/token")" "https://$2/status"
}

# refused CODE TEXT COMMAND...: it ends with that exit code, and says so.
refused() {
  local said code=0
  said=$("${@:3}" 2>&1) || code=$?
  [[ $code == "$1" && $said == *"$2"* ]] || fail "'${*:3}' should end with $1 and '$2', not with $code and: $said"
}

# begin_counting SERVERS: one client increments a counter five times a second, until end_counting.
begin_counting() {
  rm -f counted stop-counting
  counter=counter-$SECONDS counter_servers=$1
  while [ ! -e stop-counting ]; do echo "incr $counter"; sleep 0.2; done | tee sent |
    Client repl -servers "$1" -timeout 60 >counted 2>counting.errors &
  counting=$!
  wait_for 60 test -s counted || fail "the counter does not start: $(cat counting.errors)"
}

# end_counting: every increment was acknowledged, and applied once.
end_counting() {
  local sent value
  touch stop-counting
  wait "$counting" || fail "a write failed: $(cat counting.errors)"
  sent=$(wc -l <sent) value=$(Client get "$counter" -servers "$counter_servers" -timeout 60)
  [ "$value" = "$sent" ] || fail "the counter is $value after $sent increments: $(cat counting.errors)"
  echo "$sent increments, each applied once"
}

# leader_was_last FILE: in the output of an upgrade of one group. After an election, no node may have been restarted as the leader.
leader_was_last() { ! grep restarting "$1" | sed '$d' | grep ', the leader' || fail "the leader was not the last one: $(cat "$1")"; }

# write_keys SERVERS: 200 keys, which spread over all groups. keys_are_kept SERVERS reads them back.
write_keys() { seq 200 | sed 's/.*/set key& &/' | Client repl -servers "$1" -timeout 60 >/dev/null || fail "cannot write"; }
keys_are_kept() {
  [ "$(seq 200 | sed 's/^/get key/' | Client repl -servers "$1" -timeout 60)" = "$(seq 200)" ] || fail "keys are missing at $1"
}

# groups_share_keys COUNT: after all moves, that many groups hold keys.
groups_share_keys() {
  local servers table
  servers=$(Client cluster client-url)
  Client shards wait -servers "$servers" -time 200 -timeout 60 || fail "the slots do not move"
  table=$(Client shards status -servers "$servers" -timeout 60)
  [ "$(awk '/^g[0-9]/ && $5 > 0' <<<"$table" | wc -l)" = "$1" ] || fail "not $1 groups hold keys: $table"
}

# is_recorded GROUP COUNT: that many Loggers follow the group.
is_recorded() {
  [ "$(Client members list -servers "$(Client cluster client-url -group "$1")" | grep -c ' observer  *yes ')" = "$2" ]
}

# start_minio [SECRET]: after isolate. Serves the bucket chorus, and exports its address and key.
# shellcheck disable=SC2120 # the argument is optional
start_minio() {
  unset "${!AWS_@}" {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY
  export AWS_ACCESS_KEY_ID=chorus-key AWS_SECRET_ACCESS_KEY=${1:-chorus-secret} AWS_ENDPOINT_URL=http://10.0.0.254:9000 \
    AWS_REGION=eu-west-1 AWS_CONFIG_FILE=$folder/aws-config AWS_SHARED_CREDENTIALS_FILE=$folder/aws-credentials
  mkdir -p minio/chorus
  MINIO_ROOT_USER=$AWS_ACCESS_KEY_ID MINIO_ROOT_PASSWORD=$AWS_SECRET_ACCESS_KEY MINIO_SITE_REGION=$AWS_REGION MINIO_UPDATE=off \
    MINIO_BROWSER=off MINIO_DOMAIN=s3.test MINIO_KMS_SECRET_KEY=test:$(head -c 32 /dev/urandom | base64) HOME=$folder \
    "$root/artifacts/minio/bin/minio" server minio >minio.log 2>&1 &
  echo $! >minio.pid
  wait_for 90 curl -fs "$AWS_ENDPOINT_URL/minio/health/cluster" || fail "MinIO does not start: $(tail -n 3 minio.log)"
}

# make_backup FLAG...: leaves a cluster in s3://chorus/shop whose messages are trimmed. is_restored SERVERS reads them back.
make_backup() {
  { Client cluster boot 1 -loggers 1 -dir lost -wait 120 -- -bucket s3://chorus/shop -bucket-insecure -bucket-every 200ms "$@" &&
    Client set greeting hello && seq 100 | Client publish orders && Client topic trim orders -before end &&
    wait_for 60 is_uploaded :11000 && Client cluster shutdown -dir lost; } || fail "no backup: $(tail -n 5 lost/log0.log)"
}
is_uploaded() {
  Client status -servers "$1" | awk '$2 == "leader" { commit = $4 } /restorable up to/ { last = $NF } END { exit !(commit && last >= commit) }'
}
is_restored() {
  [ "$(Client get greeting -servers "$1" -timeout 60)" = hello ] || fail "the restored cluster lacks a key"
  [ "$(Client subscribe orders -from 0 -stop-at-end -servers "$1" -timeout 60)" = "$(seq 100)" ] || fail "it lacks its history"
  wait_for 60 is_uploaded "$1" || fail "its Logger does not upload: $(Client status -servers "$1")"
  [ "$(Client members list -servers "$1" | grep -c ' voter ')" = 3 ] || fail "it does not have three voters"
}
