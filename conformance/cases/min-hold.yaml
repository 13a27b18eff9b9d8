area: min-hold
cases:
  - name: name stays taken after a release
    clauses: [HF-11.26, HF-28.1]
    steps:
      - A: try jobs/report min-hold=1h -> granted $a
      - A: release $a -> ok
      - A: acquire jobs/report min-hold=1h wait=0s -> HELD blocker-kind=tombstone mentions="minimum hold"
      - A: read lock jobs/report -> no holder; 1 tombstone min_hold=true

  - name: renewal changes the lease and the minimum hold
    clauses: [HF-11.26, HF-28.3]
    steps:
      - A: open ttl=300s
      - A: acquire jobs/report lease=30s min-hold=1h -> granted $a
      - A: renew $a lease=200s min-hold=300ms -> ok
      - expect $a.remaining > 30000
      - A: release $a -> ok
      - A: acquire jobs/report -> granted
