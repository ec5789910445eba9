# Runs every suite of .ci/run, and `msrv`. `tests/run packages` fails if one is in no job.
name: test
on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  # Every suite builds the packages that it needs, so the grouping only saves builds.
  linux:
    name: ${{ matrix.name }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - { name: rust, suites: format lint rust quickstart flow build others docs wasm-core broken-rules }
          - { name: checks, suites: lint-others deny mobile packages msrv }
          - { name: clusters, suites: chaos ha-cluster openbao production }
          - { name: services, suites: service identity postgres cli cli-psql deploy vault }
          - { name: python, suites: python django openapi logins }
          - { name: javascript, suites: npm-build wasm changes guide parity }
          - { name: jvm, suites: uniffi spring }
          - { name: swift, suites: swift-toolchain swift }
          - { name: all-languages, suites: released pools }
          - { name: optimised, suites: simulation bench }
    uses: ./.github/workflows/suites.yml
    with:
      name: ${{ matrix.name }}
      suites: ${{ matrix.suites }}

  # Compares the reports of the suites rust, python, wasm, uniffi and swift.
  vectors:
    needs: linux
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          pattern: vectors-*
          path: target/vectors
          merge-multiple: true
      - run: tests/run vectors

  macos:
    uses: ./.github/workflows/suites.yml
    with: { name: macos, runner: macos-15, suites: usual }

  quickstart:
    strategy:
      fail-fast: false
      matrix:
        runner: [macos-15, windows-2025]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 20
    env:
      # The Windows runner has no NASM for aws-lc's assembly.
      AWS_LC_SYS_PREBUILT_NASM: "1"
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: cargo run --locked -p quickstart
      - run: cargo run --locked -p baokit-cli -- run --dev -- cargo --version
