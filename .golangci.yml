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
          files: ["!$test", "!${base-path}/internal/base/platform/*.go", "!${base-path}/bench/**"]
          deny:
            - pkg: golang.org/x/sys
              desc: calls that differ between operating systems belong in internal/base/platform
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
          files: ["!$test", "${base-path}/internal/base/platform/*.go"]
        crontab:
          <<: *layer
          files: ["!$test", "${base-path}/internal/base/crontab/*.go"]
        log:
          <<: *layer
          files: ["!$test", "${base-path}/log/*.go"]
          allow: [queend$, queend/internal/base/platform]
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
          files: ["!$test", "${base-path}/internal/base/grouping/*.go"]
        codec:
          <<: *layer
          files: ["!$test", "${base-path}/internal/base/codec/*.go"]
          allow: [queend$, queend/segment]
        datadir:
          <<: *layer
          files: ["!$test", "${base-path}/internal/base/datadir/*.go"]
          allow: [queend$, queend/internal/base/platform]
        state:
          <<: *layer
          files: ["!$test", "${base-path}/internal/core/state/*.go"]
          allow: [queend$, queend/segment, queend/index, queend/dedup, queend/internal/base/codec]
        checkpoint:
          <<: *layer
          files: ["!$test", "${base-path}/internal/base/checkpoint/*.go"]
          allow: [queend$, queend/internal/base/datadir]
        spool:
          <<: *layer
          files: ["!$test", "${base-path}/internal/core/spool/*.go"]
          allow: [queend$, queend/segment, queend/internal/base/codec, queend/internal/base/datadir, queend/internal/core/state]
        encryption:
          <<: *layer
          files: ["!$test", "${base-path}/internal/base/encryption/*.go"]
          allow: [queend/segment]
        journal:
          <<: *layer
          files: ["!$test", "${base-path}/internal/base/journal/*.go"]
          allow: [queend$, queend/log]
        raftlog:
          <<: *layer
          files: ["!$test", "${base-path}/internal/base/raftlog/*.go"]
          allow: [queend$, queend/log, queend/internal/base/datadir]
        member:
          <<: *layer
          files: ["!$test", "${base-path}/internal/base/member/*.go"]
          allow: [queend$, queend/internal/base/datadir]
        engine:
          <<: *layer
          files: ["!$test", "${base-path}/internal/core/engine/*.go"]
          allow: [queend$, queend/log, queend/sched, queend/internal/base/datadir, queend/internal/core/state,
            queend/internal/base/encryption, queend/internal/base/journal]
        store:
          <<: *layer
          files: ["!$test", "${base-path}/internal/core/store/*.go"]
          allow: [queend$, queend/log, queend/segment, queend/index, queend/dedup, queend/internal/base/codec,
            queend/internal/base/datadir, queend/internal/core/state, queend/internal/base/checkpoint, queend/internal/core/spool,
            queend/internal/core/engine, queend/internal/base/platform, queend/internal/base/journal]
        scan:
          <<: *layer
          files: ["!$test", "${base-path}/internal/core/scan/*.go"]
          allow: [queend$, queend/internal/core/state, queend/internal/core/engine, queend/internal/core/store]
        traffic:
          <<: *layer
          files: ["!$test", "${base-path}/internal/core/traffic/*.go"]
          allow: [queend$, queend/internal/base/codec, queend/internal/core/state, queend/internal/core/engine]
        delivery:
          <<: *layer
          files: ["!$test", "${base-path}/internal/core/delivery/*.go"]
          allow: [queend$, queend/sched, queend/internal/core/state, queend/internal/core/engine, queend/internal/core/store,
            queend/internal/core/traffic]
        loss:
          <<: *layer
          files: ["!$test", "${base-path}/internal/core/loss/*.go"]
          allow: [queend$, queend/internal/core/state, queend/internal/core/engine, queend/internal/core/store,
            queend/internal/core/delivery]
        retention:
          <<: *layer
          files: ["!$test", "${base-path}/internal/core/retention/*.go"]
          allow: [queend$, queend/sched, queend/internal/core/state, queend/internal/core/engine, queend/internal/core/store,
            queend/internal/core/delivery, queend/internal/core/loss]
        capacity:
          <<: *layer
          files: ["!$test", "${base-path}/internal/core/capacity/*.go"]
          allow: [queend$, queend/internal/core/state, queend/internal/core/engine, queend/internal/core/store,
            queend/internal/core/delivery, queend/internal/core/loss]
        produce:
          <<: *layer
          files: ["!$test", "${base-path}/internal/service/produce/*.go"]
          allow: [queend$, queend/segment, queend/internal/base/grouping, queend/internal/base/codec, queend/internal/core/state,
            queend/internal/core/spool, queend/internal/base/encryption, queend/internal/core/engine, queend/internal/core/store,
            queend/internal/core/traffic, queend/internal/core/capacity]
        deadletter:
          <<: *layer
          files: ["!$test", "${base-path}/internal/service/deadletter/*.go"]
          allow: [queend$, queend/segment, queend/internal/base/codec, queend/internal/core/state, queend/internal/base/encryption,
            queend/internal/core/engine, queend/internal/core/store, queend/internal/core/scan, queend/internal/service/produce]
        consume:
          <<: *layer
          files: ["!$test", "${base-path}/internal/service/consume/*.go"]
          allow: [queend$, queend/segment, queend/dedup, queend/internal/base/grouping, queend/internal/core/state,
            queend/internal/base/encryption, queend/internal/core/engine, queend/internal/core/store, queend/internal/core/traffic,
            queend/internal/core/delivery, queend/internal/service/produce, queend/internal/service/deadletter]
        kv:
          <<: *layer
          files: ["!$test", "${base-path}/internal/service/kv/*.go"]
          allow: [queend$, queend/internal/core/state, queend/internal/core/engine]
        lock:
          <<: *layer
          files: ["!$test", "${base-path}/internal/service/lock/*.go"]
          allow: [queend$, queend/internal/core/state, queend/internal/core/engine, queend/internal/service/kv]
        timer:
          <<: *layer
          files: ["!$test", "${base-path}/internal/service/timer/*.go"]
          allow: [queend$, queend/sched, queend/segment, queend/internal/base/codec, queend/internal/core/state,
            queend/internal/core/engine, queend/internal/core/store, queend/internal/service/produce, queend/internal/service/deadletter,
            queend/internal/base/crontab, queend/internal/core/capacity]
        stream:
          <<: *layer
          files: ["!$test", "${base-path}/internal/service/stream/*.go"]
          allow: [queend$, queend/internal/core/state, queend/internal/core/engine, queend/internal/service/produce,
            queend/internal/service/consume, queend/internal/service/kv]
        query:
          <<: *layer
          files: ["!$test", "${base-path}/internal/service/query/*.go"]
          allow: [queend$, queend/segment, queend/internal/core/state, queend/internal/core/engine, queend/internal/core/store,
            queend/internal/core/scan, queend/internal/core/traffic, queend/internal/core/delivery, queend/internal/service/deadletter]
        inspect:
          <<: *layer
          files: ["!$test", "${base-path}/internal/service/inspect/*.go"]
          allow: [queend$, queend/internal/core/state, queend/internal/core/engine, queend/internal/core/store, queend/internal/core/scan,
            queend/internal/core/traffic, queend/internal/core/delivery, queend/internal/core/capacity, queend/internal/core/loss]
        admin:
          <<: *layer
          files: ["!$test", "${base-path}/internal/service/admin/*.go"]
          allow: [queend$, queend/segment, queend/internal/core/state, queend/internal/core/spool, queend/internal/core/engine,
            queend/internal/core/store, queend/internal/core/scan, queend/internal/core/delivery, queend/internal/service/produce,
            queend/internal/service/deadletter]
        telemetry:
          <<: *layer
          files: ["!$test", "${base-path}/internal/service/telemetry/*.go"]
          allow: [queend$, queend/log, queend/segment, queend/internal/base/codec, queend/internal/core/state,
            queend/internal/core/engine, queend/internal/core/store, queend/internal/core/scan, queend/internal/core/traffic,
            queend/internal/core/delivery, queend/internal/service/produce, queend/internal/service/admin]
        keycheck:
          <<: *layer
          files: ["!$test", "${base-path}/internal/service/keycheck/*.go"]
          allow: [queend$, queend/segment, queend/internal/core/state, queend/internal/core/spool, queend/internal/base/encryption,
            queend/internal/core/engine, queend/internal/core/store, queend/internal/service/deadletter, queend/internal/service/telemetry,
            queend/internal/service/produce]
        fsck:
          <<: *layer
          files: ["!$test", "${base-path}/internal/service/fsck/*.go"]
          allow: [queend$, queend/log, queend/segment, queend/index, queend/internal/base/codec, queend/internal/base/datadir,
            queend/internal/core/state, queend/internal/base/checkpoint, queend/internal/core/spool, queend/internal/core/store,
            queend/internal/base/journal, queend/internal/base/member, queend/internal/base/raftlog, queend/internal/base/platform]
        broker:
          <<: *layer
          files: ["!$test", "${base-path}/broker/*.go"]
          allow: [queend$, queend/log, queend/internal/base/datadir, queend/internal/core/state, queend/internal/core/spool,
            queend/internal/base/encryption, queend/internal/core/engine, queend/internal/core/store, queend/internal/core/scan,
            queend/internal/core/traffic, queend/internal/core/delivery, queend/internal/core/retention, queend/internal/service/produce,
            queend/internal/service/deadletter, queend/internal/service/consume, queend/internal/service/query, queend/internal/service/admin,
            queend/internal/service/telemetry, queend/internal/service/keycheck, queend/internal/service/fsck, queend/internal/service/inspect,
            queend/internal/core/capacity, queend/internal/service/kv, queend/internal/service/lock, queend/internal/service/timer,
            queend/internal/service/stream, queend/internal/core/loss]
        textfile:
          <<: *layer
          files: ["!$test", "${base-path}/internal/base/textfile/*.go"]
        peer:
          <<: *layer
          files: ["!$test", "${base-path}/internal/cluster/peer/*.go"]
          allow: [queend$, queend/log, queend/internal/base/textfile]
        transfer:
          <<: *layer
          files: ["!$test", "${base-path}/internal/cluster/transfer/*.go"]
          allow: [queend/internal/base/platform]
        cluster:
          <<: *layer
          files: ["!$test", "${base-path}/internal/cluster/*.go"]
          allow: [queend$, queend/log, queend/broker, queend/internal/base/datadir, queend/internal/base/raftlog,
            queend/internal/base/member, queend/internal/core/engine, queend/internal/core/store, queend/internal/cluster/peer,
            queend/internal/cluster/transfer, queend/internal/base/platform, queend/internal/base/checkpoint, queend/internal/core/spool]
        api-jsonscan:
          <<: *layer
          files: ["!$test", "${base-path}/api/jsonscan/*.go"]
        api-eventloop:
          <<: *layer
          files: ["!$test", "${base-path}/api/eventloop/*.go"]
          allow: [queend/internal/base/platform]
        api-transport:
          <<: *layer
          files: ["!$test", "${base-path}/api/internal/transport/*.go"]
          allow: [queend/api/eventloop, queend/internal/base/platform]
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
          allow: [queend$, queend/log, queend/broker, queend/internal/base/platform,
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
          allow: [queend$, queend/broker, queend/api/jsonscan, queend/api/internal/httpx, queend/internal/base/crontab]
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
            queend/api/internal/reports, queend/api/console, queend/internal/base/platform, queend/api/internal/kv,
            queend/api/internal/timers, queend/api/internal/streams, queend/api/internal/spelling]
        build:
          <<: *layer
          files: ["!$test", "${base-path}/internal/program/build/*.go"]
        exit:
          <<: *layer
          files: ["!$test", "${base-path}/internal/program/exit/*.go"]
          allow: [queend/log, queend/broker,
            queend/internal/cluster]
        config:
          <<: *layer
          files: ["!$test", "${base-path}/internal/program/config/*.go"]
          allow: [queend/log, queend/auth, queend/broker, queend/api$, queend/internal/base/textfile,
            queend/internal/cluster, queend/internal/cluster/peer]
        server:
          <<: *layer
          files: ["!$test", "${base-path}/internal/program/server/*.go"]
          allow: [queend/broker, queend/api$, queend/internal/program/build, queend/internal/program/exit, queend/internal/program/config,
            queend/internal/base/platform,
            queend/internal/cluster]
        demo:
          <<: *layer
          files: ["!$test", "${base-path}/internal/program/demo/*.go"]
          allow: [queend/client, queend/broker, queend/api$, queend/internal/program/build, queend/internal/program/config]
        cli:
          <<: *layer
          files: ["!$test", "${base-path}/internal/program/cli/*.go"]
          allow: [queend$, queend/auth, queend/backup, queend/client, queend/broker, queend/internal/program/build,
            queend/internal/base/textfile, queend/internal/program/exit, queend/internal/program/config, queend/internal/program/server,
            queend/internal/program/demo, queend/internal/base/platform, queend/internal/base/crontab,
            queend/internal/cluster, queend/internal/core/state, queend/internal/service/timer, queend/internal/service/fsck]
        cmd-queend:
          <<: *layer
          files: ["!$test", "${base-path}/cmd/queend/*.go"]
          allow: [queend/internal/program/build, queend/internal/program/cli]
        state-machine-does-no-io:
          list-mode: lax
          files: ["!$test", "${base-path}/internal/core/state/*.go", "${base-path}/index/*.go"]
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
