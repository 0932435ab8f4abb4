# What takes too long for a push: the system tests, the labs, the soak tests, fuzzing and mutation testing.
name: nightly

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  # These need only Go.
  plain:
    name: ${{ matrix.command }}
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    strategy:
      fail-fast: false
      matrix:
        command:
          - make soak SEEDS=20000 FIRST="$FIRST"
          - make soak-roles SEEDS=20000 FIRST="$FIRST"
          - make fuzz FUZZTIME=1m
          - make mutate
          - tools/check vulnerabilities
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          check-latest: true
      # Each night has new seeds. A failure names its seed, and the command that replays it.
      - run: echo "FIRST=$((GITHUB_RUN_NUMBER * 20000))" >>"$GITHUB_ENV"
      - run: ${{ matrix.command }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: fuzz-inputs-${{ strategy.job-index }}
          path: "**/testdata/fuzz"

  labs:
    strategy:
      fail-fast: false
      matrix:
        target:
          - test-system
          - check CHECKS=commit
          - nightly
          - lab-cases
          # The oldest and the newest systemd and corosync that Debian has.
          - lab-suite SUITE=bullseye
          - lab-suite SUITE=unstable
          - vmlab
          - nemesis
          - nemesis-planted
          - endurance
          - lab-postgres
          # PostgreSQL 13 in the layout of RHEL 9, whose default it is, and the newest version.
          - test-postgres SUITE=bullseye
          - lab-postgres SUITE=bullseye LAYOUTS=appstream
          - test-postgres SUITE=testing
          - lab-postgres SUITE=testing
    uses: ./.github/workflows/cleanroom.yml
    with:
      target: ${{ matrix.target }}
