# A tag publishes the binaries, the packages and their checksums as a release, and the site on GitHub Pages.
# A candidate, such as v1.0.0-rc.1, becomes a pre-release and leaves the site alone. "make check CHECKS=release" rehearses the steps.
# In the repository's settings, the source of Pages must be GitHub Actions, and the environment github-pages must admit the tags v*.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

concurrency: release

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # tools/previous-releases finds the releases in the history
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          check-latest: true
      - run: make test test-integration

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container: golang:1.26-bookworm
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: tools/setup --host checkpolicy mandoc mkdocs mkdocs-material rpm
      - run: tools/release build "$GITHUB_REF_NAME"
      - run: tools/release verify "$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: |
            dist/release
            dist/notes.md
      - uses: actions/upload-pages-artifact@v4
        with:
          path: dist/site

  # Only this job and the next may write, and they compile nothing.
  publish:
    needs: [test, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v5
        with:
          name: release
          path: dist
      - run: tools/release publish "$GITHUB_REF_NAME"
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}

  site:
    if: ${{ !contains(github.ref_name, '-') }}
    needs: publish
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.pages.outputs.page_url }}
    steps:
      - id: pages
        uses: actions/deploy-pages@v4
