# The linters that `make lint` runs. All of them apply to all code, except errcheck and
# nolintlint, which apply to the lines changed since the first release.
#
# A dropped error can lose data, because the kernel reports a failed write only once. Handle
# every error, or give the reason on the line:
#
#     _ = f.Close() //nolint:errcheck // only read from
version: "2"

formatters:
  enable:
    - gofmt

linters:
  default: none
  enable:
    - depguard
    - errcheck
    - govet
    - nolintlint
    - staticcheck
    - unused # staticcheck's U1000
  settings:
    depguard:
      rules:
        no-test-code-in-programs:
          list-mode: lax
          files: ["!$test"]
          deny:
            - pkg: queend/test/
              desc: only tests may import the test harness
        black-box-suites:
          list-mode: lax
          files: ["**/test/conformance/*.go", "**/test/harness/*.go"]
          allow: [queend/test/harness]
          deny:
            - pkg: queend
              desc: these packages know the broker only as a program
    errcheck:
      check-blank: true
      exclude-functions:
        # These print text for people. The commands check their output once, before they exit.
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
    nolintlint:
      require-explanation: true
      require-specific: true
    staticcheck:
      # The default checks of the staticcheck command.
      checks: [all, -QF*, -SA9003, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022, -ST1023]

issues:
  # make lint clears this setting for the linters that apply to all code.
  new-from-rev: 9fb4cdf
  max-issues-per-linter: 0
  max-same-issues: 0
