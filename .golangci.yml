# "make check CHECKS=lint" runs this for Linux, for AIX and for tools. The import rules are in deps_test.go.
version: "2"
run:
  build-tags: [system, browser, lab]
linters:
  default: none
  enable: [forbidigo, govet, ineffassign, lll, nolintlint, staticcheck, unused]
  settings:
    forbidigo:
      forbid:
        - pattern: ^os\.Exit$
          msg: Only main ends the process. Return an *exit.Error.
    lll:
      line-length: 119
      tab-width: 4
    nolintlint:
      require-explanation: true
      require-specific: true
    staticcheck:
      # QF are an editor's offers. ST1003 forbids the underscores in our tests' names, and ST1023 a type that informs.
      checks: [all, -QF*, -ST1003, -ST1023]
  exclusions:
    rules:
      - linters: [forbidigo]
        path: (^main|^tools/.*|test(/[^/]*)?)\.go$
formatters:
  enable: [gofmt]
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
