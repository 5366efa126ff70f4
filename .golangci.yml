# The linters that `make lint` runs. All of them apply to all code, except errcheck and
# nolintlint, which apply to the lines changed since the commit in new-from-rev.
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
          files: ["!$test", "!${base-path}/internal/platform/*.go", "!${base-path}/log/system_*.go",
            "!${base-path}/bench/**"]
          deny:
            - pkg: golang.org/x/sys
              desc: calls that differ between operating systems belong in internal/platform
        # The layers, from the bottom up. Each rule lists what its files may import from this module.
        # A trailing $ matches exactly one package. A file must satisfy every rule that names it.
        # No entry may lie below another of its list, because depguard then misses packages.
        standalone: &layer
          list-mode: lax
          files: ["!$test", "${base-path}/*.go", "${base-path}/sched/*.go", "${base-path}/api/wire/*.go",
            "${base-path}/api/jsonscan/*.go", "${base-path}/internal/platform/*.go",
            "${base-path}/internal/textfile/*.go", "${base-path}/internal/typo/*.go",
            "${base-path}/internal/membudget/*.go", "${base-path}/internal/timer/crontab/*.go"]
          deny:
            - pkg: queend
              desc: the import runs against the layers; see Packages in ARCHITECTURE.md
        client:
          <<: *layer
          files: ["!$test", "${base-path}/client/*.go"]
          allow: [queend/api/wire, queend/api/jsonscan]
        building-blocks:
          <<: *layer
          files: ["!$test", "${base-path}/log/*.go", "${base-path}/segment/*.go", "${base-path}/index/*.go",
            "${base-path}/dedup/*.go", "${base-path}/internal/queue/header/*.go",
            "${base-path}/internal/queue/where/*.go"]
          allow: [queend$]
        event-loop:
          <<: *layer
          files: ["!$test", "${base-path}/api/eventloop/*.go"]
          allow: [queend$, queend/internal/platform]
        auth:
          <<: *layer
          files: ["!$test", "${base-path}/internal/auth/*.go"]
          allow: [queend$, queend/dedup]
        disk:
          <<: *layer
          files: ["!$test", "${base-path}/internal/disk/**", "${base-path}/internal/backup/timeline/*.go",
            "${base-path}/internal/cluster/raftlog/*.go"]
          allow: [queend$, queend/log, queend/segment, queend/internal/platform, queend/internal/disk,
            queend/internal/queue/header]
        state:
          <<: *layer
          files: ["!$test", "${base-path}/internal/state/*.go"]
          allow: [queend$, queend/segment, queend/index, queend/dedup, queend/internal/disk/codec,
            queend/internal/queue/where]
        engine:
          <<: *layer
          files: ["!$test", "${base-path}/internal/engine/*.go"]
          allow: [queend$, queend/log, queend/segment, queend/index, queend/dedup, queend/sched,
            queend/internal/platform, queend/internal/membudget, queend/internal/disk, queend/internal/queue/header,
            queend/internal/queue/where, queend/internal/backup/timeline, queend/internal/state]
        store:
          <<: *layer
          files: ["!$test", "${base-path}/internal/store/*.go"]
          allow: [queend$, queend/log, queend/segment, queend/index, queend/dedup, queend/sched,
            queend/internal/platform, queend/internal/membudget, queend/internal/disk, queend/internal/queue/header,
            queend/internal/queue/where, queend/internal/backup/timeline, queend/internal/state,
            queend/internal/engine]
        features:
          <<: *layer
          files: ["!$test", "${base-path}/internal/queue/**", "${base-path}/internal/job/**",
            "${base-path}/internal/timer/**", "${base-path}/internal/kv/**", "${base-path}/internal/stream/**",
            "${base-path}/internal/ephemeral/**", "${base-path}/internal/inspect/**",
            "${base-path}/internal/backup/**", "${base-path}/internal/broker/**"]
          allow: [queend$, queend/log, queend/segment, queend/index, queend/dedup, queend/sched,
            queend/internal/platform, queend/internal/membudget, queend/internal/disk, queend/internal/state,
            queend/internal/engine, queend/internal/store, queend/internal/queue, queend/internal/job,
            queend/internal/timer, queend/internal/kv, queend/internal/stream, queend/internal/ephemeral,
            queend/internal/inspect, queend/internal/backup, queend/internal/cluster/raftlog]
        cluster:
          <<: *layer
          files: ["!$test", "${base-path}/internal/cluster/**"]
          allow: [queend$, queend/log, queend/segment, queend/index, queend/dedup, queend/sched,
            queend/internal/platform, queend/internal/membudget, queend/internal/disk, queend/internal/state,
            queend/internal/engine, queend/internal/store, queend/internal/queue, queend/internal/job,
            queend/internal/timer, queend/internal/kv, queend/internal/stream, queend/internal/ephemeral,
            queend/internal/inspect, queend/internal/backup, queend/internal/textfile, queend/internal/broker,
            queend/internal/cluster]
        api:
          <<: *layer
          files: ["!$test", "${base-path}/api/**"]
          allow: [queend$, queend/log, queend/segment, queend/index, queend/dedup, queend/sched,
            queend/internal/platform, queend/internal/membudget, queend/internal/disk, queend/internal/state,
            queend/internal/engine, queend/internal/store, queend/internal/queue, queend/internal/job,
            queend/internal/timer, queend/internal/kv, queend/internal/stream, queend/internal/ephemeral,
            queend/internal/inspect, queend/internal/backup, queend/internal/cluster/raftlog, queend/internal/typo,
            queend/internal/auth, queend/internal/broker, queend/internal/cluster$, queend/api]
        program:
          <<: *layer
          files: ["!$test", "${base-path}/internal/config/*.go", "${base-path}/internal/server/*.go",
            "${base-path}/internal/cli/**", "${base-path}/internal/transfer/*.go"]
          allow: [queend$, queend/log, queend/client, queend/api$, queend/api/wire, queend/internal]
        cmd:
          <<: *layer
          files: ["!$test", "${base-path}/cmd/**"]
          allow: [queend/internal/cli$, queend/internal/server]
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
  new-from-rev: d1c1ba3b
  max-issues-per-linter: 0
  max-same-issues: 0
