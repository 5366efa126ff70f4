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
          files: ["!$test", "!${base-path}/test/seaweed/*.go"]
          deny:
            - pkg: queend/test/
              desc: only tests may import the test harness
        black-box-suites:
          list-mode: lax
          files: ["**/test/conformance/*.go", "**/test/upgrade/*.go", "**/test/harness/*.go", "**/test/binaryform/*.go"]
          allow: [queend/test/harness, queend/test/binaryform]
          deny:
            - pkg: queend
              desc: these packages know the broker only as a program
        system-calls-are-in-platform:
          list-mode: lax
          files: ["!$test", "!${base-path}/internal/platform/*.go", "!${base-path}/bench/**"]
          deny:
            - pkg: golang.org/x/sys
              desc: calls that differ between operating systems belong in internal/platform
        # The layers, from the bottom up. Each rule lists what its files may import from this module.
        # A trailing $ matches exactly one package. A file must satisfy every rule that names it.
        standalone: &layer
          list-mode: lax
          files: ["!$test", "${base-path}/*.go", "${base-path}/sched/*.go", "${base-path}/backup/*.go",
            "${base-path}/client/*.go", "${base-path}/api/jsonscan/*.go", "${base-path}/internal/platform/*.go"]
          deny:
            - pkg: queend
              desc: the import runs against the layers; see Packages in ARCHITECTURE.md
        formats:
          <<: *layer
          files: ["!$test", "${base-path}/segment/*.go", "${base-path}/index/*.go", "${base-path}/dedup/*.go"]
          allow: [queend$]
        system-users:
          <<: *layer
          files: ["!$test", "${base-path}/log/*.go", "${base-path}/api/eventloop/*.go"]
          allow: [queend$, queend/internal/platform]
        auth:
          <<: *layer
          files: ["!$test", "${base-path}/auth/*.go"]
          allow: [queend$, queend/dedup]
        base:
          <<: *layer
          files: ["!$test", "${base-path}/internal/base/**"]
          allow: [queend$, queend/log, queend/segment, queend/internal/base]
        core:
          <<: *layer
          files: ["!$test", "${base-path}/internal/core/**"]
          allow: [queend$, queend/log, queend/segment, queend/index, queend/dedup, queend/sched,
            queend/internal/base, queend/internal/core]
        service-and-broker:
          <<: *layer
          files: ["!$test", "${base-path}/internal/service/**", "${base-path}/broker/*.go"]
          allow: [queend$, queend/log, queend/segment, queend/index, queend/dedup, queend/sched,
            queend/internal/base, queend/internal/core, queend/internal/service]
        cluster:
          <<: *layer
          files: ["!$test", "${base-path}/internal/cluster/**"]
          allow: [queend$, queend/log, queend/internal/broker, queend/internal/base, queend/internal/core,
            queend/internal/cluster]
        # The HTTP server reaches the state only through broker.
        api:
          <<: *layer
          files: ["!$test", "${base-path}/api/**"]
          allow: [queend$, queend/log, queend/segment, queend/internal/auth, queend/internal/backup/archive, queend/internal/broker,
            queend/internal/platform, queend/internal/timer/crontab, queend/internal/queue/sqsheader,
            queend/internal/queue/origin, queend/internal/typo, queend/internal/queue/where,
            queend/internal/membudget, queend/internal/queue/headerlimit, queend/internal/cluster$, queend/api]
        program:
          <<: *layer
          files: ["!$test", "${base-path}/internal/program/**"]
          allow: [queend$, queend/log, queend/internal/auth, queend/internal/backup/archive, queend/client, queend/internal/broker, queend/api$,
            queend/internal]
        cmd:
          <<: *layer
          files: ["!$test", "${base-path}/cmd/**"]
          allow: [queend/internal/program]
        # The two packages that everything else rests on import less than their layer may.
        state:
          <<: *layer
          files: ["!$test", "${base-path}/internal/state/*.go"]
          allow: [queend$, queend/segment, queend/index, queend/dedup, queend/internal/disk/codec,
            queend/internal/queue/where]
        engine:
          <<: *layer
          files: ["!$test", "${base-path}/internal/engine/*.go"]
          allow: [queend$, queend/log, queend/sched, queend/internal/disk/datadir, queend/internal/disk/encryption,
            queend/internal/disk/journal, queend/internal/disk/objstore$, queend/internal/queue/where, queend/segment,
            queend/internal/membudget, queend/internal/queue/sqsheader, queend/internal/state]
        state-machine-does-no-io:
          list-mode: lax
          files: ["!$test", "${base-path}/internal/state/*.go", "${base-path}/index/*.go"]
          deny:
            - {pkg: os, desc: applying an event must not touch files}
            - {pkg: syscall, desc: applying an event must not touch files}
            - {pkg: net, desc: applying an event must not use the network}
            - {pkg: time, desc: events carry their time}
            - {pkg: math/rand, desc: events carry their ids}
            - {pkg: crypto/rand, desc: events carry their ids}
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
