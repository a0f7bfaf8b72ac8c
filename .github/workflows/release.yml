# Builds the files of a release, for all processors. docs/release.md says how to try, sign and publish them.
name: Release

on:
  push:
    tags: ["*"]

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-latest
    # The build creates namespaces and clean roots.
    container:
      image: rust:1.95-bookworm
      options: --privileged --init
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
      - run: git config --global --add safe.directory "$PWD"
      - run: cargo install --locked cargo-deny
      - run: cargo xtask release --build-only
      - uses: actions/upload-artifact@v4
        with:
          name: release-files
          path: target/release-files
