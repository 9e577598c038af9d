# Sourced by tests/Packages/test-image, after isolate: the image and the compose files on a real Docker engine.
# shellcheck shell=bash

: "${root:?}" "${folder:?}" "${kubernetes:?}"
export DOCKER_HOST=unix:///run/docker.sock DOCKER_CONFIG=$folder/docker-config DOCKER_BUILDKIT=0
cgroup=/run/cgroups/${folder##*/}

# The engine has the network and the /run of this test, and sees only a cgroup of its own.
start_engine() {
  echo '{}' >daemon.json
  # shellcheck disable=SC2016 # the inner shells expand them
  sh -c 'mkdir -p "$1/engine" && echo $$ >"$1/engine/cgroup.procs" && exec unshare --mount --cgroup sh -c "
    umount -l /sys/fs/cgroup; mount -t cgroup2 none /sys/fs/cgroup &&
    exec $(PATH=$PATH:/usr/sbin command -v dockerd) -H $DOCKER_HOST --data-root $PWD/docker --config-file daemon.json"' - "$cgroup" >>docker.log 2>&1 &
  engine=$!
  wait_for 120 docker info || fail "the engine does not start"
}

stop_engine() { kill "$engine" && wait "$engine"; }

remove_cgroup() {
  echo 1 >"$cgroup/cgroup.kill"
  wait_for 30 grep -q "populated 0" "$cgroup/cgroup.events" && find "$cgroup" -depth -type d -exec rmdir {} +
}

docker() { /usr/bin/docker "$@"; }
docker_compose() { "$kubernetes/bin/docker-compose" -f "$root/deploy/compose.yaml" -f "$root/deploy/compose.kafka.yaml" "$@"; }
in_container() { docker exec chorus-node1-1 Client "$@" -servers node0:11000,node1:11000,node2:11000; }
are_healthy() { [ "$(docker ps -q --filter health=healthy | wc -l)" = "$1" ]; }
logger_has() { [ "$(timeout 60 kcat -b 127.0.0.1:9592 -t greetings -C -e -q)" = "$1" ]; }

# build_on_engine TREE: that Debian has the packages which the Dockerfile installs, and stands in for the base image.
build_on_engine() {
  local base
  base=$(awk '$1 == "FROM" { base = $2 } END { print base }' "$root/deploy/Dockerfile")
  [ -n "${PROGRAMS:-}" ] || { use_release && PROGRAMS=$folder/release/bin; }
  mkdir -p source/bin && cp "$PROGRAMS"/* source/bin && cp "$root"/{LICENSE,NOTICE.md} source &&
    tar -cC "$1" --exclude ./etc/apt/sources.list . | docker import -c 'ENV PATH=/usr/sbin:/usr/bin:/sbin:/bin' - "$base" &&
    { printf '%s\n' 'FROM scratch AS build' 'COPY . /source' && sed -n "\|^FROM $base|,\$p" "$root/deploy/Dockerfile"; } >source/Dockerfile &&
    docker build -q -t "$(docker_compose config --format json | jq -r .services.node0.image)" source
}

# test_docker TREE
test_docker() {
  PATH=$PATH:/usr/sbin command -v dockerd >/dev/null || fail "needs the package docker.io"
  unset {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY
  { mkdir /run/cgroups && mount -t cgroup2 none /run/cgroups && mkdir "$cgroup"; } || fail "cannot make a cgroup"
  trap remove_cgroup EXIT
  start_engine
  step "docker build"
  build_on_engine "$1" || fail "the image does not build"

  step "docker compose up"
  docker_compose up -d --no-build node0 node1 node2 logger || fail "the services do not start"
  { in_container set greeting hello -timeout 120 && wait_for 180 are_healthy 4; } || fail "the cluster is not healthy"
  { curl -fs 127.0.0.1:18000/readyz && echo outside | timeout 60 kcat -b 127.0.0.1:9092 -t greetings -P &&
    wait_for 60 logger_has outside; } || fail "the published ports do not work"

  step "a restart of the engine, after the operator has stopped node2"
  docker_compose stop node2 || fail "node2 does not stop"
  stop_engine
  start_engine
  wait_for 180 are_healthy 3 || fail "the servers do not return: $(docker ps -a)"
  [ "$(docker inspect -f '{{.State.Running}}' chorus-node2-1)" = false ] || fail "node2 has started by itself"
  { [ "$(in_container get greeting -timeout 120)" = hello ] && wait_for 60 logger_has outside; } || fail "the data is gone"
  stop_engine
  step "all true"
}
