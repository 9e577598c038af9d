name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 3 * * *"

permissions:
  contents: read

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        # At night each part of the long checks gets a machine of its own.
        part: ${{ fromJSON(github.event_name == 'schedule' && '["tests", "simulation", "bucket", "drivers", "packages", "soaks"]' || '["tests"]') }}
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ github.event_name == 'schedule' && 360 || 90 }}
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: actions/setup-dotnet@v4
        with:
          global-json-file: global.json
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      # Root installs the other tools, and creates the namespaces and the small disk that some tests need.
      - name: Test
        if: github.event_name != 'schedule'
        run: sudo --preserve-env env "PATH=$PATH" .ci/run
      - name: Test, with the long checks
        if: github.event_name == 'schedule'
        run: sudo --preserve-env env "PATH=$PATH" scripts/test --long ${{ matrix.part }}
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: logs-${{ matrix.part }}
          path: artifacts/logs

  # Emulated machines and containers are built from the packages of the host, which must be a Debian.
  machines:
    if: github.event_name == 'schedule'
    strategy:
      fail-fast: false
      matrix:
        part: [machines, search]
    runs-on: ubuntu-24.04
    container:
      image: debian:12
      options: --privileged --init
    timeout-minutes: 360
    steps:
      - name: Install what the other steps need
        run: |
          apt-get update
          apt-get install -y bzip2 ca-certificates curl git libicu72 procps xz-utils
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: actions/setup-dotnet@v4
        with:
          global-json-file: global.json
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - name: Test
        run: scripts/test --long ${{ matrix.part }}
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: logs-${{ matrix.part }}
          path: artifacts/logs

  # scripts/test needs Linux. Here the libraries and Client work against one local replica.
  client:
    strategy:
      fail-fast: false
      matrix:
        os: [windows-2025, macos-15]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    defaults:
      run:
        shell: bash
    steps:
      - name: Keep the line endings
        run: git config --global core.autocrlf false
      - uses: actions/checkout@v4
      - uses: actions/setup-dotnet@v4
        with:
          global-json-file: global.json
      - name: Build
        run: dotnet build tests/Chorus.PlatformCheck -c Release -p:WithPrograms=true
      - name: Test
        working-directory: tests/Chorus.PlatformCheck/bin/Release/net11.0
        run: |
          dotnet Kvstore.dll -id node0 -data data/node0 &
          server=$!
          trap 'kill "$server"' EXIT
          dotnet Client.dll set greeting hello -timeout 60
          test "$(dotnet Client.dll get greeting | tr -d '\r')" = hello
          dotnet Chorus.PlatformCheck.dll :11000
