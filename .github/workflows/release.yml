name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  release:
    # The native programs need a glibc as new as the one they are built with, and docs/packages.md promises 2.34.
    runs-on: ubuntu-24.04
    container: ubuntu:22.04
    # In a container the default is sh.
    defaults:
      run:
        shell: bash
    timeout-minutes: 90
    permissions:
      contents: write
    steps:
      - name: Install the build tools
        run: |
          apt-get update
          DEBIAN_FRONTEND=noninteractive apt-get install -y ca-certificates curl gcc gh git libc6-dev libicu70 libsodium-dev python3-pip unzip zip
          # With Ubuntu's setuptools, which cannot read pyproject.toml, the wheel would be empty.
          python3 -m pip install --upgrade pip setuptools wheel
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-dotnet@v4
        with:
          global-json-file: global.json
      - name: Compare the tag with the version
        run: |
          version=$(sed -n 's/.*<VersionPrefix>\(.*\)<.*/\1/p' Directory.Build.props)
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "The tag is $GITHUB_REF_NAME, but Directory.Build.props has version $version." >&2
            exit 1
          fi
      - name: Build the archive
        run: scripts/release
      - name: Build the packages
        run: scripts/pack
      - name: Attach them to a draft release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          gh release create "$GITHUB_REF_NAME" --draft --title "Chorus ${GITHUB_REF_NAME#v}" \
            --notes "See CHANGELOG.md." artifacts/release/* artifacts/packages/*.{nupkg,tgz,whl}
