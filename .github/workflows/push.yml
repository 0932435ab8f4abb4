# What every push must pass. It needs neither root nor packages, so it is what a contributor can run at home.
name: push

on: [push, pull_request]

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  check:
    name: ${{ matrix.command }}
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        command:
          - make demo test
          - make test-integration
          - tools/check tidy lint workflows
          - tools/check vulnerabilities
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # tools/previous-releases finds the releases in the history
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26" # with the newest patches, because govulncheck also checks Go's own library
          check-latest: true
      - run: ${{ matrix.command }}
