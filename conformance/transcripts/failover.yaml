area: failover
transcripts:
  - name: renewals outlast an election
    clauses: [HF-10.3, HF-11.1]
    steps:
      - A: open ttl=10s nodes=n1,n2,n3
      - A: acquire orders/42 -> granted $a
      - cut nodes=n1
      - on any node!=n1 -> NO_QUORUM
      - advance 6s
      - clear
      - elect n3
      - start-timer
      - expect keep-alive node!=n1 -> sent before=2010ms
      - never lost $a during=1m
      - A: release $a -> ok
      - count open -> sent n=0
