# Runs `cargo xtask nightly`. The release check is one job, so that all its parts test the same packages.
name: Nightly

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
  workflow_call:
    inputs:
      group:
        type: string
        required: true

permissions:
  contents: read

jobs:
  campaign:
    strategy:
      fail-fast: false
      matrix:
        group: ${{ fromJSON(inputs.group && format('["{0}"]', inputs.group) || '["check", "search"]') }}
    runs-on: ubuntu-latest
    # The campaigns know the C programs of Debian 12. They create namespaces and boot systemd.
    container:
      image: rust:1.95-bookworm
      options: --privileged --init
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v4
        with:
          # Earlier releases are built from their commits.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$PWD"
      - run: cargo xtask nightly ${{ matrix.group }}
