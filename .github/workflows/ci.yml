# Calls the commands that CONTRIBUTING.md describes. GitHub sets CI=true.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  gates:
    runs-on: ubuntu-latest
    container: rust:1.95-bookworm
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v4
      - run: rustup component add clippy rustfmt
      - run: apt-get update && apt-get install -y --no-install-recommends systemd
      - run: cargo xtask gates

  tests:
    runs-on: ubuntu-latest
    # The tests know the C programs of Debian 12. They create namespaces and boot systemd.
    container:
      image: rust:1.95-bookworm
      options: --privileged --init
    timeout-minutes: 40
    steps:
      - uses: actions/checkout@v4
      - run: rustup component add clippy rustfmt
      - run: cargo xtask test

  oldest-rust:
    runs-on: ubuntu-latest
    container: rust:1.95-bookworm
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v4
      - run: cargo xtask oldest-rust
