# Builds the site, which fails on a broken link, and keeps it as an artifact.
name: site

on: [push, pull_request]

permissions:
  contents: read

jobs:
  site:
    name: make site
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    container: golang:1.26-bookworm
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: apt-get update && apt-get install -y --no-install-recommends mkdocs mkdocs-material mandoc
      - run: make site
      - uses: actions/upload-artifact@v4
        with:
          name: site
          path: dist/site
