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
        system-calls-are-in-platform:
          list-mode: lax
          files: ["!$test", "!${base-path}/internal/platform/*.go", "!${base-path}/bench/**"]
          deny:
            - pkg: golang.org/x/sys
              desc: calls that differ between operating systems belong in internal/platform
        # The import order. Each rule lists the packages of this module that one package may
        # import, and may name only packages whose rules come before it. A trailing $ matches
        # exactly one package.
        root: &layer
          list-mode: lax
          files: ["!$test", "${base-path}/*.go"]
          deny:
            - pkg: queend
              desc: it is not in this package's list in .golangci.yml; see Packages in ARCHITECTURE.md
        platform:
          <<: *layer
          files: ["!$test", "${base-path}/internal/platform/*.go"]
        crontab:
          <<: *layer
          files: ["!$test", "${base-path}/internal/crontab/*.go"]
        log:
          <<: *layer
          files: ["!$test", "${base-path}/log/*.go"]
          allow: [queend$, queend/internal/platform]
        segment:
          <<: *layer
          files: ["!$test", "${base-path}/segment/*.go"]
          allow: [queend$]
        index:
          <<: *layer
          files: ["!$test", "${base-path}/index/*.go"]
          allow: [queend$]
        dedup:
          <<: *layer
          files: ["!$test", "${base-path}/dedup/*.go"]
          allow: [queend$]
        sched:
          <<: *layer
          files: ["!$test", "${base-path}/sched/*.go"]
        auth:
          <<: *layer
          files: ["!$test", "${base-path}/auth/*.go"]
          allow: [queend$, queend/dedup]
        backup:
          <<: *layer
          files: ["!$test", "${base-path}/backup/*.go"]
        client:
          <<: *layer
          files: ["!$test", "${base-path}/client/*.go"]
        grouping:
          <<: *layer
          files: ["!$test", "${base-path}/internal/grouping/*.go"]
        codec:
          <<: *layer
          files: ["!$test", "${base-path}/internal/codec/*.go"]
          allow: [queend$, queend/segment]
        datadir:
          <<: *layer
          files: ["!$test", "${base-path}/internal/datadir/*.go"]
          allow: [queend$, queend/internal/platform]
        state:
          <<: *layer
          files: ["!$test", "${base-path}/internal/state/*.go"]
          allow: [queend$, queend/segment, queend/index, queend/dedup, queend/internal/codec]
        checkpoint:
          <<: *layer
          files: ["!$test", "${base-path}/internal/checkpoint/*.go"]
          allow: [queend$, queend/internal/datadir]
        spool:
          <<: *layer
          files: ["!$test", "${base-path}/internal/spool/*.go"]
          allow: [queend$, queend/segment, queend/internal/codec, queend/internal/datadir, queend/internal/state]
        encryption:
          <<: *layer
          files: ["!$test", "${base-path}/internal/encryption/*.go"]
          allow: [queend/segment]
        journal:
          <<: *layer
          files: ["!$test", "${base-path}/internal/journal/*.go"]
          allow: [queend$, queend/log]
        raftlog:
          <<: *layer
          files: ["!$test", "${base-path}/internal/raftlog/*.go"]
          allow: [queend$, queend/log, queend/internal/datadir]
        member:
          <<: *layer
          files: ["!$test", "${base-path}/internal/member/*.go"]
          allow: [queend$, queend/internal/datadir]
        engine:
          <<: *layer
          files: ["!$test", "${base-path}/internal/engine/*.go"]
          allow: [queend$, queend/log, queend/sched, queend/internal/datadir, queend/internal/state,
            queend/internal/encryption, queend/internal/journal]
        store:
          <<: *layer
          files: ["!$test", "${base-path}/internal/store/*.go"]
          allow: [queend$, queend/log, queend/segment, queend/index, queend/dedup, queend/internal/codec,
            queend/internal/datadir, queend/internal/state, queend/internal/checkpoint, queend/internal/spool,
            queend/internal/engine, queend/internal/platform, queend/internal/journal]
        scan:
          <<: *layer
          files: ["!$test", "${base-path}/internal/scan/*.go"]
          allow: [queend$, queend/internal/state, queend/internal/engine, queend/internal/store]
        traffic:
          <<: *layer
          files: ["!$test", "${base-path}/internal/traffic/*.go"]
          allow: [queend$, queend/internal/codec, queend/internal/state, queend/internal/engine]
        delivery:
          <<: *layer
          files: ["!$test", "${base-path}/internal/delivery/*.go"]
          allow: [queend$, queend/sched, queend/internal/state, queend/internal/engine, queend/internal/store,
            queend/internal/traffic]
        loss:
          <<: *layer
          files: ["!$test", "${base-path}/internal/loss/*.go"]
          allow: [queend$, queend/internal/state, queend/internal/engine, queend/internal/store,
            queend/internal/delivery]
        retention:
          <<: *layer
          files: ["!$test", "${base-path}/internal/retention/*.go"]
          allow: [queend$, queend/sched, queend/internal/state, queend/internal/engine, queend/internal/store,
            queend/internal/delivery, queend/internal/loss]
        capacity:
          <<: *layer
          files: ["!$test", "${base-path}/internal/capacity/*.go"]
          allow: [queend$, queend/internal/state, queend/internal/engine, queend/internal/store,
            queend/internal/delivery, queend/internal/loss]
        produce:
          <<: *layer
          files: ["!$test", "${base-path}/internal/produce/*.go"]
          allow: [queend$, queend/segment, queend/internal/grouping, queend/internal/codec, queend/internal/state,
            queend/internal/spool, queend/internal/encryption, queend/internal/engine, queend/internal/store,
            queend/internal/traffic, queend/internal/capacity]
        deadletter:
          <<: *layer
          files: ["!$test", "${base-path}/internal/deadletter/*.go"]
          allow: [queend$, queend/segment, queend/internal/codec, queend/internal/state, queend/internal/encryption,
            queend/internal/engine, queend/internal/store, queend/internal/scan, queend/internal/produce]
        consume:
          <<: *layer
          files: ["!$test", "${base-path}/internal/consume/*.go"]
          allow: [queend$, queend/segment, queend/dedup, queend/internal/grouping, queend/internal/state,
            queend/internal/encryption, queend/internal/engine, queend/internal/store, queend/internal/traffic,
            queend/internal/delivery, queend/internal/produce, queend/internal/deadletter]
        kv:
          <<: *layer
          files: ["!$test", "${base-path}/internal/kv/*.go"]
          allow: [queend$, queend/internal/state, queend/internal/engine]
        lock:
          <<: *layer
          files: ["!$test", "${base-path}/internal/lock/*.go"]
          allow: [queend$, queend/internal/state, queend/internal/engine, queend/internal/kv]
        timer:
          <<: *layer
          files: ["!$test", "${base-path}/internal/timer/*.go"]
          allow: [queend$, queend/sched, queend/segment, queend/internal/codec, queend/internal/state,
            queend/internal/engine, queend/internal/store, queend/internal/produce, queend/internal/deadletter,
            queend/internal/crontab, queend/internal/capacity]
        stream:
          <<: *layer
          files: ["!$test", "${base-path}/internal/stream/*.go"]
          allow: [queend$, queend/internal/state, queend/internal/engine, queend/internal/produce,
            queend/internal/consume, queend/internal/kv]
        query:
          <<: *layer
          files: ["!$test", "${base-path}/internal/query/*.go"]
          allow: [queend$, queend/segment, queend/internal/state, queend/internal/engine, queend/internal/store,
            queend/internal/scan, queend/internal/traffic, queend/internal/delivery, queend/internal/deadletter]
        inspect:
          <<: *layer
          files: ["!$test", "${base-path}/internal/inspect/*.go"]
          allow: [queend$, queend/internal/state, queend/internal/engine, queend/internal/store, queend/internal/scan,
            queend/internal/traffic, queend/internal/delivery, queend/internal/capacity, queend/internal/loss]
        admin:
          <<: *layer
          files: ["!$test", "${base-path}/internal/admin/*.go"]
          allow: [queend$, queend/segment, queend/internal/state, queend/internal/spool, queend/internal/engine,
            queend/internal/store, queend/internal/scan, queend/internal/delivery, queend/internal/produce,
            queend/internal/deadletter]
        telemetry:
          <<: *layer
          files: ["!$test", "${base-path}/internal/telemetry/*.go"]
          allow: [queend$, queend/log, queend/segment, queend/internal/codec, queend/internal/state,
            queend/internal/engine, queend/internal/store, queend/internal/scan, queend/internal/traffic,
            queend/internal/delivery, queend/internal/produce, queend/internal/admin]
        keycheck:
          <<: *layer
          files: ["!$test", "${base-path}/internal/keycheck/*.go"]
          allow: [queend$, queend/segment, queend/internal/state, queend/internal/spool, queend/internal/encryption,
            queend/internal/engine, queend/internal/store, queend/internal/deadletter, queend/internal/telemetry,
            queend/internal/produce]
        fsck:
          <<: *layer
          files: ["!$test", "${base-path}/internal/fsck/*.go"]
          allow: [queend$, queend/log, queend/segment, queend/index, queend/internal/codec, queend/internal/datadir,
            queend/internal/state, queend/internal/checkpoint, queend/internal/spool, queend/internal/store,
            queend/internal/journal, queend/internal/member, queend/internal/raftlog, queend/internal/platform]
        broker:
          <<: *layer
          files: ["!$test", "${base-path}/broker/*.go"]
          allow: [queend$, queend/log, queend/internal/datadir, queend/internal/state, queend/internal/spool,
            queend/internal/encryption, queend/internal/engine, queend/internal/store, queend/internal/scan,
            queend/internal/traffic, queend/internal/delivery, queend/internal/retention, queend/internal/produce,
            queend/internal/deadletter, queend/internal/consume, queend/internal/query, queend/internal/admin,
            queend/internal/telemetry, queend/internal/keycheck, queend/internal/fsck, queend/internal/inspect,
            queend/internal/capacity, queend/internal/kv, queend/internal/lock, queend/internal/timer,
            queend/internal/stream, queend/internal/loss]
        textfile:
          <<: *layer
          files: ["!$test", "${base-path}/internal/textfile/*.go"]
        peer:
          <<: *layer
          files: ["!$test", "${base-path}/internal/peer/*.go"]
          allow: [queend$, queend/log, queend/internal/textfile]
        transfer:
          <<: *layer
          files: ["!$test", "${base-path}/internal/transfer/*.go"]
          allow: [queend/internal/platform]
        cluster:
          <<: *layer
          files: ["!$test", "${base-path}/internal/cluster/*.go"]
          allow: [queend$, queend/log, queend/broker, queend/internal/datadir, queend/internal/raftlog,
            queend/internal/member, queend/internal/engine, queend/internal/store, queend/internal/peer,
            queend/internal/transfer, queend/internal/platform, queend/internal/checkpoint, queend/internal/spool]
        api-jsonscan:
          <<: *layer
          files: ["!$test", "${base-path}/api/jsonscan/*.go"]
        api-eventloop:
          <<: *layer
          files: ["!$test", "${base-path}/api/eventloop/*.go"]
          allow: [queend/internal/platform]
        api-transport:
          <<: *layer
          files: ["!$test", "${base-path}/api/internal/transport/*.go"]
          allow: [queend/api/eventloop, queend/internal/platform]
        api-forward:
          <<: *layer
          files: ["!$test", "${base-path}/api/internal/forward/*.go"]
          allow: [queend$, queend/api/internal/transport]
        api-etag:
          <<: *layer
          files: ["!$test", "${base-path}/api/internal/etag/*.go"]
        api-spelling:
          <<: *layer
          files: ["!$test", "${base-path}/api/internal/spelling/*.go"]
        api-metrics:
          <<: *layer
          files: ["!$test", "${base-path}/api/internal/metrics/*.go"]
          allow: [queend$, queend/log, queend/broker, queend/internal/platform,
            queend/internal/cluster]
        api-httpx:
          <<: *layer
          files: ["!$test", "${base-path}/api/internal/httpx/*.go"]
          allow: [queend$, queend/auth, queend/broker, queend/api/jsonscan, queend/api/eventloop,
            queend/api/internal/transport, queend/api/internal/metrics,
            queend/api/internal/forward, queend/api/internal/spelling, queend/internal/cluster]
        api-kv:
          <<: *layer
          files: ["!$test", "${base-path}/api/internal/kv/*.go"]
          allow: [queend$, queend/broker, queend/api/jsonscan, queend/api/internal/httpx, queend/api/internal/etag]
        api-timers:
          <<: *layer
          files: ["!$test", "${base-path}/api/internal/timers/*.go"]
          allow: [queend$, queend/broker, queend/api/jsonscan, queend/api/internal/httpx, queend/internal/crontab]
        api-data:
          <<: *layer
          files: ["!$test", "${base-path}/api/internal/data/*.go"]
          allow: [queend$, queend/segment, queend/broker, queend/api/jsonscan, queend/api/eventloop,
            queend/api/internal/transport, queend/api/internal/httpx, queend/api/internal/kv,
            queend/api/internal/timers]
        api-streams:
          <<: *layer
          files: ["!$test", "${base-path}/api/internal/streams/*.go"]
          allow: [queend$, queend/broker, queend/api/jsonscan, queend/api/internal/httpx, queend/api/internal/data]
        api-admin:
          <<: *layer
          files: ["!$test", "${base-path}/api/internal/admin/*.go"]
          allow: [queend$, queend/backup, queend/broker, queend/api/jsonscan, queend/api/internal/transport,
            queend/api/internal/httpx, queend/api/internal/data,
            queend/internal/cluster]
        api-reports:
          <<: *layer
          files: ["!$test", "${base-path}/api/internal/reports/*.go"]
          allow: [queend$, queend/broker, queend/api/internal/metrics, queend/api/internal/httpx,
            queend/api/internal/admin,
            queend/internal/cluster]
        api-console:
          <<: *layer
          files: ["!$test", "${base-path}/api/console/*.go"]
          allow: [queend/api/internal/etag]
        api:
          <<: *layer
          files: ["!$test", "${base-path}/api/*.go"]
          allow: [queend/auth, queend/broker, queend/api/eventloop, queend/api/internal/transport,
            queend/api/internal/httpx, queend/api/internal/data, queend/api/internal/admin,
            queend/api/internal/reports, queend/api/console, queend/internal/platform, queend/api/internal/kv,
            queend/api/internal/timers, queend/api/internal/streams, queend/api/internal/spelling]
        build:
          <<: *layer
          files: ["!$test", "${base-path}/internal/build/*.go"]
        exit:
          <<: *layer
          files: ["!$test", "${base-path}/internal/exit/*.go"]
          allow: [queend/log, queend/broker,
            queend/internal/cluster]
        config:
          <<: *layer
          files: ["!$test", "${base-path}/internal/config/*.go"]
          allow: [queend/log, queend/auth, queend/broker, queend/api$, queend/internal/textfile,
            queend/internal/cluster, queend/internal/peer]
        server:
          <<: *layer
          files: ["!$test", "${base-path}/internal/server/*.go"]
          allow: [queend/broker, queend/api$, queend/internal/build, queend/internal/exit, queend/internal/config,
            queend/internal/platform,
            queend/internal/cluster]
        demo:
          <<: *layer
          files: ["!$test", "${base-path}/internal/demo/*.go"]
          allow: [queend/client, queend/broker, queend/api$, queend/internal/build, queend/internal/config]
        cli:
          <<: *layer
          files: ["!$test", "${base-path}/internal/cli/*.go"]
          allow: [queend$, queend/auth, queend/backup, queend/client, queend/broker, queend/internal/build,
            queend/internal/textfile, queend/internal/exit, queend/internal/config, queend/internal/server,
            queend/internal/demo, queend/internal/platform, queend/internal/crontab,
            queend/internal/cluster, queend/internal/state, queend/internal/timer, queend/internal/fsck]
        cmd-queend:
          <<: *layer
          files: ["!$test", "${base-path}/cmd/queend/*.go"]
          allow: [queend/internal/build, queend/internal/cli]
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
