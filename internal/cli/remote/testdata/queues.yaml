# Every key that a file can have.
x-limits: &limits
  concurrency: 20
  rate: 100
queues:
  emails:
    preset: jobs
    options:
      leaseTime: 2m
      maxBytes: 512MiB
      priorities: true
      namespace: mail
    groups:
      mailer:
        where: data.kind in ('digest', 'café') and data.user > 9007199254740993
        flow:
          <<: *limits
          keySeparator: /
          perKey: {concurrency: 5, rate: {messages: 600, perSeconds: 1m}}
          overrides:
            acme: {weight: 3, lifted: [rate, concurrency]}
      later:
        create: false
        flow: {}
    timers:
      daily:
        cron: 0 9 * * MON-FRI
        timeZone: Europe/Rome
        partition: "007"
        transactionId: digest
        priority: 3
        ttlSeconds: 1h
        headers: {version: 1.10}
        payload: {user: 12345678901234567890123, price: 1.10, country: "no", text: "<\U0001F600>", none: null}
  orders:
    groups:
      __QUEUE_MODE__:
      audit: {start: 2026-01-31T09:30:00Z}
      billing:
      dashboard: {start: new, conflation: true}
  reports:
    create: false
    timers:
      binary: {cron: "@hourly", payloadBase64: /wA=}
