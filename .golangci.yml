# "make check CHECKS=lint" runs this for Linux, for AIX and for tools. The import rules are in internal/sourcelint.
version: "2"
run:
  build-tags: [system, browser, lab]
linters:
  default: none
  enable: [errcheck, forbidigo, govet, ineffassign, lll, nolintlint, staticcheck, unused]
  settings:
    errcheck:
      # An error that is ignored on purpose is assigned to _. These calls need not be.
      exclude-functions:
        # Output for a terminal or a client: there is nobody left to tell that it has failed.
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
        - io.WriteString
        - (net/http.ResponseWriter).Write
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
      # A file whose content matters is synced, and that error is checked. After a failed deadline, the next call fails.
      - linters: [errcheck]
        text: '\.(Close|CloseWithError|Set(Read|Write)?Deadline)` is not checked'
      # A temporary file is removed, or a child is reaped, when the result is already known.
      - linters: [errcheck]
        source: '^\s*(defer .*([rR]emove\w*|Rmdir|Cleanup)|go .*\.Wait)\('
      # A receive that only waits for the end of a goroutine.
      - linters: [errcheck]
        source: '^\s*(case )?<-[\w.]+:?$'
      # These commands of the nemesis log their own errors. They are expected to fail on a node that is down.
      - linters: [errcheck]
        text: '`[ro]\.(zvm|on|onDisks|lab\.exec)` is not checked'
        path: nemesis/
      - linters: [errcheck]
        path: test(/[^/]*)?\.go$
      - linters: [forbidigo]
        path: (^main|^tools/.*|test(/[^/]*)?)\.go$
formatters:
  enable: [gofmt]
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
