# Runs every suite of `tests/run nightly`. `tests/run packages` fails if one is in no job.
name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  linux:
    name: ${{ matrix.name }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - { name: compile, suites: msrv ring fuzz }
          - { name: install, suites: install }
          - { name: site, suites: site }
          - { name: servers, suites: hydra opa proxies vault-aws browser }
          - { name: chaos, suites: chaos-long }
          - { name: pools, suites: pools-long django-pool cli-wheel }
          - { name: python, suites: pythons }
          - { name: javascript, suites: runtimes }
          - { name: jvm, suites: jvms spring-more kotlin-1.9 }
          - { name: android, suites: android robolectric targets }
          - { name: apps, suites: parity-mobile apps failover }
          - { name: windows, suites: windows }
          - { name: benchmarks, suites: times peers cli-times }
    uses: ./.github/workflows/suites.yml
    with:
      name: ${{ matrix.name }}
      suites: ${{ matrix.suites }}
