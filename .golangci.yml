# "make lint" applies these rules with the version of golangci-lint in tools/golangci/go.mod.
# Each exception has a comment with its reason.
version: "2"

run:
  allow-parallel-runners: true # another checkout may be linted at the same time

linters:
  default: none
  enable:
    - bodyclose     # responses left open
    - copyloopvar   # x := x, needless since Go 1.22
    - durationcheck # a duration multiplied by a duration
    - errcheck      # ignored errors
    - errorlint     # errors compared with == or by type instead of errors.Is and As
    - errname       # sentinels are ErrX, types XError
    - funlen        # long functions
    - gocyclo       # functions with many branches
    - govet
    - ineffassign
    - makezero      # append after make with a length
    - misspell
    - nilerr        # return nil where an error was just found
    - nolintlint    # an exception names its linter and its reason
    - revive        # exported names without comments
    - staticcheck
    - unconvert
    - unused
    - usestdlibvars # "GET" for http.MethodGet
    - wastedassign
  settings:
    errcheck:
      exclude-functions:
        # Nothing can be done when standard output or error is gone.
        - fmt.Print
        - fmt.Printf
        - fmt.Println
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
        # farm closes a connection only when it no longer needs its data.
        - (net.Conn).Close
        - (net.Listener).Close
        - (*google.golang.org/grpc.ClientConn).Close
        # These calls clean up files that may not exist.
        - os.Remove
        - os.RemoveAll
        # A transaction without a commit changes nothing, even if Rollback fails.
        - (*go.etcd.io/bbolt.Tx).Rollback
    errorlint:
      errorf-multi: true
    funlen:
      lines: 100
      statements: -1 # limit only the lines
      ignore-comments: true
    gocyclo:
      min-complexity: 30
    nolintlint:
      require-explanation: true
      require-specific: true
    revive:
      rules:
        - name: context-as-argument
        - name: error-strings
        - name: exported
          arguments: [disableStutteringCheck] # names are the terms of the field
        - name: package-comments
        - name: receiver-naming
        - name: unexported-return
    staticcheck:
      checks:
        - all
        - -ST1000 # revive checks this
        - -ST1003 # initialisms: names follow the log and the protocol
        - -ST1016 # revive checks this
        - -QF*    # matters of taste
  exclusions:
    generated: strict
    rules:
      # A test reads best from top to bottom, tables included.
      - path: _test\.go
        linters: [funlen, gocyclo]
      # A test checks the effect of a call, so it also notices an ignored error.
      - path: _test\.go
        linters: [errcheck]
      # Tests keep the deprecated names of the library working. Benchmarks and chaos tests use them too, so that they do
      # the same work as in earlier releases.
      - path: (_test\.go$|^internal/testutil/conform/|^cmd/farm/internal/bench/|^tools/(steps|peers)/|^chaos/)
        text: SA1019.* is deprecated. (Use|Pass the results of) \[
      # The codec's tests have fields that only reflection looks at.
      - path: internal/value/.*_test\.go
        linters: [unused]
      # These tests use invalid tags on purpose, to compare farm with encoding/json.
      - path: internal/value/valuejson/marshal_test\.go
        text: SA5008
      # A deferred Close is for readers and for error paths. Code that could lose
      # data also calls Close on the successful path, and checks the error.
      - linters: [errcheck]
        source: '^\s*defer .*\.Close\(\)'

formatters:
  enable:
    - gofmt

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
