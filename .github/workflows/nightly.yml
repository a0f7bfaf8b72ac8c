# Runs each stage of the release check, and the searches, on a machine of its own.
name: Nightly

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
  workflow_call:
    inputs:
      without:
        description: A stage to leave out
        type: string
        required: true

permissions:
  contents: read

jobs:
  stage:
    strategy:
      fail-fast: false
      matrix:
        stage: [source, cluster, compare, packages, guides, containers, clone, search]
        exclude:
          - stage: ${{ inputs.without || 'none' }}
    runs-on: ubuntu-latest
    # The tests know the C programs of Debian 12. They create namespaces and boot systemd.
    container:
      image: rust:1.95-bookworm
      options: --privileged --init
    timeout-minutes: ${{ matrix.stage == 'search' && 360 || 120 }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          # Earlier releases are built from their commits.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$PWD"
      - run: cargo xtask nightly ${{ matrix.stage }}
      - if: always()
        run: tar --ignore-failed-read -czf logs.tar.gz target/test-logs target/nextest tests/protocol/fuzz/artifacts
      - if: always()
        uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: logs-${{ matrix.stage }}
          path: logs.tar.gz
