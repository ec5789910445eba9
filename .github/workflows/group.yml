# Runs groups of tests/run on Linux, in the jobs that tests/lib/suites.py assigns to their suites.
name: group
on:
  workflow_call:
    inputs:
      groups:
        description: The arguments of tests/run
        type: string
        required: true

permissions:
  contents: read

jobs:
  plan:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      jobs: ${{ steps.plan.outputs.jobs }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with:
          python-version: "3.15"
      - id: plan
        env:
          NAMES: ${{ inputs.groups }}
        run: |
          read -ra names <<< "$NAMES"
          jobs=$(tests/run --matrix "${names[@]}")
          echo "jobs=$jobs" >> "$GITHUB_OUTPUT"

  linux:
    name: ${{ matrix.name }}
    needs: plan
    strategy:
      fail-fast: false
      matrix:
        include: ${{ fromJSON(needs.plan.outputs.jobs) }}
    uses: ./.github/workflows/suites.yml
    with:
      name: ${{ matrix.name }}
      suites: ${{ matrix.suites }}
