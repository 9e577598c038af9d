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
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: actions/setup-dotnet@v4
        with:
          global-json-file: global.json
      - name: Install the Python linters
        run: pipx install ruff && pipx install mypy
      # Root installs the other tools, and creates the namespaces and the small disk that some tests need.
      - name: Test
        if: github.event_name != 'schedule'
        run: sudo --preserve-env env "PATH=$PATH" .ci/run
      - name: Test, with the long checks
        if: github.event_name == 'schedule'
        run: sudo --preserve-env env "PATH=$PATH" scripts/test --long
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: logs
          path: artifacts/logs
