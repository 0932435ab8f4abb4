# Runs one target of the Makefile in tools/cleanroom, which needs root on a Debian. The other workflows call it.
name: cleanroom

on:
  workflow_call:
    inputs:
      target:
        type: string
        required: true

permissions:
  contents: read

jobs:
  make:
    name: make ${{ inputs.target }}
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    container:
      image: golang:1.26-bookworm
      options: --privileged --cgroupns=host --volume /dev:/dev
    env:
      LAB_SLACK: 4 # the runner is shared
      HAOBOX_CACHE: /__w/_temp/haobox # a real file system, which can carry the clean room's overlay
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: make ${{ inputs.target }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ inputs.target }}
          path: |
            bin/lab
            bin/test
            bin/screenshots
