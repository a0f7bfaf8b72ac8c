# Runs `cargo xtask nightly`. Each part has a job of its own, because GitHub ends a job after six hours.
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
  list:
    runs-on: ubuntu-latest
    container: rust:1.95-bookworm
    timeout-minutes: 10
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v4
      - id: list
        run: |
          cargo xtask nightly --list ${{ inputs.group }} >parts
          echo "parts=[$(sed 's/ .*//; s/.*/"&"/' parts | paste -sd,)]" >>"$GITHUB_OUTPUT"

  part:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.list.outputs.parts) }}
    runs-on: ubuntu-latest
    # The campaigns know the C programs of Debian 12. They create namespaces and boot systemd.
    container:
      image: rust:1.95-bookworm
      options: --privileged --init
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v4
        with:
          # Earlier releases are built from their commits.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$PWD"
      - run: cargo xtask nightly ${{ matrix.part }}
