queues:
  orders:
    groups: {shop: {}}
  checkouts:
    preset: jobs
    groups: {shop: {}}
  parcels:
    preset: jobs
    groups: {shop: {}}
  mail:
    preset: jobs
    groups:
      shop: {flow: {rate: 5}}
  reports:
    preset: jobs
    options: {maxRunSeconds: 1h}
    groups: {shop: {}}
    timers:
      nightly: {cron: "0 3 * * *", payload: {name: nightly, pages: 20}}
