# Linter configuration for all Go modules. `make lint` uses the version pinned in tools/lint.
# Every disabled rule needs a reason, either here or in its nolint directive.
version: "2"

run:
  timeout: 10m
  # The first tag is the Makefile's. The others add the tests that have their own make targets.
  build-tags: [disable_grpc_modules, holdfast_scripted, proxies, soak, tracing]

linters:
  default: none
  enable:
    - asasalint       # []any passed as a single variadic argument
    - bidichk         # bidirectional Unicode control characters
    - bodyclose       # unclosed response bodies
    - copyloopvar     # redundant loop variable copies
    - dupword         # duplicated words
    - durationcheck   # duration times duration
    - errcheck        # unchecked errors
    - errorlint       # comparing wrapped errors with ==
    - exhaustive      # missing cases in switches marked exhaustive:enforce
    - gochecksumtype  # missing cases in type switches on interfaces marked sumtype:decl
    - fatcontext      # contexts nested in a loop
    - gocheckcompilerdirectives
    - govet
    - ineffassign
    - intrange        # for range n
    - makezero        # append to a slice made with a length
    - mirror          # needless conversions between strings and bytes
    - misspell
    - nakedret
    - nilerr          # nil returned after a non-nil error
    - nolintlint
    - nosprintfhostport
    - reassign        # assignments to another package's variables
    - revive
    - rowserrcheck
    - sqlclosecheck
    - staticcheck
    - testifylint
    - unconvert
    - unused
    - wastedassign
    - whitespace
  settings:
    errcheck:
      # Callers cannot usefully handle errors from terminal output or from cleanup.
      exclude-functions:
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
        - (io.Closer).Close
        - (*net/http.Response.Body).Close
        - (*os.File).Close
        - (net.Conn).Close
        - (net.Listener).Close
        - os.Remove
        - os.RemoveAll
        # Usually deferred. After a failure, the SDK retries in the background or the session expires.
        - (*github.com/holdfast-dev/holdfast/sdk-go.Client).Close
        - (*github.com/holdfast-dev/holdfast/sdk-go.Handle).Release
        - (*github.com/holdfast-dev/holdfast/sdk-go.Election).Resign
        - (*database/sql.Tx).Rollback # no-op after Commit
    exhaustive:
      # Most switches intentionally handle only some values.
      check: [switch, mapliteral]
      explicit-exhaustive: true
    gochecksumtype:
      default-signifies-exhaustive: false
    govet:
      enable-all: true
      disable:
        - fieldalignment # fields are ordered for readability
        - shadow         # err in an inner scope is idiomatic
    misspell:
      ignore-rules: [nmae] # deliberate typo in a test
    nolintlint:
      require-explanation: true
      require-specific: true
    revive:
      # These rules complement staticcheck.
      rules:
        - name: blank-imports
        - name: context-as-argument
        - name: context-keys-type
        - name: datarace
        - name: defer
          arguments: [["call-chain", "loop", "recover", "return"]]
        - name: dot-imports
        - name: early-return
        - name: error-return
        - name: error-strings
        - name: errorf
        - name: if-return
        - name: increment-decrement
        - name: indent-error-flow
        - name: package-comments
        - name: range
        - name: receiver-naming
        - name: redefines-builtin-id
        - name: superfluous-else
        - name: time-equal
        - name: time-naming
        - name: unconditional-recursion
        - name: unexported-return
        - name: unreachable-code
        - name: unused-parameter
        - name: use-any
        - name: var-declaration
        - name: waitgroup-by-value
    staticcheck:
      checks:
        - all
        - -ST1000 # package comments: checked by revive
        - -ST1003 # initialisms: some names follow generated code
        - -ST1020 # comment format: one comment may describe a group of declarations
        - -ST1021
        - -ST1022
        - -QF1001 # De Morgan's law: either form can be the clearer one
        - -QF1008 # naming an embedded field can be clearer
  exclusions:
    generated: strict
    presets: [std-error-handling]
    rules:
      # Functions in a test table share one signature.
      - path: _test\.go$
        text: unused-parameter

formatters:
  enable: [gofmt, goimports]
  settings:
    goimports:
      local-prefixes: [github.com/holdfast-dev/holdfast]
    gofmt:
      rewrite-rules:
        - pattern: interface{}
          replacement: any

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
