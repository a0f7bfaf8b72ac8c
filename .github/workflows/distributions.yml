# Builds and installs the packages as the manual says, on distributions for which the trials have no machines.
name: Distributions

on:
  push:
    branches: [main]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  rpm:
    strategy:
      fail-fast: false
      matrix:
        image: ["almalinux:9", "fedora:latest"]
    runs-on: ubuntu-latest
    container: ${{ matrix.image }}
    timeout-minutes: 45
    steps:
      - run: dnf install -y git-core
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - name: Enable the repository that has corosync
        if: startsWith(matrix.image, 'almalinux')
        run: dnf install -y dnf-plugins-core && dnf config-manager --set-enabled highavailability
      - run: dist/build-rpm
      - run: dnf install -y ./corosync-qnetd.rpm ./corosync-qdevice.rpm
      - name: Start a server and enrol a node
        run: dist/smoke-test

  ubuntu:
    runs-on: ubuntu-latest
    container: ubuntu:24.04
    timeout-minutes: 45
    env:
      DEBIAN_FRONTEND: noninteractive
    steps:
      - run: apt-get update && apt-get install -y ca-certificates git
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - name: Install Rust with the command that the build proposes
        run: |
          dist/build-deb 2>&1 | tee /tmp/refusal
          sed -n 's/.*Fix: apt install //p' /tmp/refusal | xargs apt-get install -y
      - run: dist/build-deb
      - run: apt-get install -y ./corosync-qnetd.deb ./corosync-qdevice.deb
      - name: Start a server and enrol a node
        run: dist/smoke-test
