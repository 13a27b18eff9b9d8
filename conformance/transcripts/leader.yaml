area: leader
transcripts:
  - name: client follows a NOT_LEADER redirect
    clauses: [HF-11.7]
    steps:
      - A: open nodes=n1,n2,n3
      - A: acquire warm -> granted
      - start-timer
      - on read node=n1 -> NOT_LEADER leader=@n3
      - A: read lock orders/42 -> lock before=1ms
      - count read node=n3 -> sent n=1
      - count read -> sent n=2

  - name: unlisted leader is used after a probe
    clauses: [HF-11.7]
    steps:
      - A: open nodes=n2,n3
      - on read -> hold
      - A: acquire orders/42 -> granted
      - expect read node=n1 name=holdfast stale=true -> sent $probe
      - A: acquire orders/43 -> granted
      - count any node=n1 -> sent n=1
      - respond $probe -> ok
      - A: acquire orders/44 -> granted
      - A: acquire orders/45 -> granted
      - expect acquire claims=orders/45:X node=n1 -> sent
      - count read -> sent n=1

  - name: unreachable leader receives only probes
    clauses: [HF-11.7]
    steps:
      - A: open nodes=n2,n3 # simulates a load balancer
      - freeze nodes=n1
      - A: acquire orders/42 -> granted $a
      - advance 5s
      - A: release $a -> ok
      - A: read lock orders/42 -> lock
      - count any node=n1 -> sent n=1
      - advance 10s
      - A: acquire orders/42 -> granted
      - count read node=n1 name=holdfast -> sent n=2
      - count any node=n1 -> sent n=2

  - name: event stream follows the leader when a request queues
    clauses: [HF-11.7, HF-11.6]
    steps:
      - A: open ttl=10m nodes=n2,n3,n1
      - A: acquire orders/41 -> granted # the response identifies the leader
      - count events node=n1 -> sent n=0
      - on acquire claims=orders/42:X -> queued
      - A: acquire orders/42 -> pending $w
      - expect acquire claims=orders/42:X node=n1 -> sent $m
      - expect events node=n1 -> sent within=60ms
      - send $m -> granted
      - await $w -> granted
      - start-timer
      - elect n3
      - A: acquire orders/43 -> granted # the response identifies the new leader
      - A: acquire orders/44 -> granted
      - expect acquire claims=orders/44:X node=n3 -> sent
      - advance 1s
      - count events -> sent n=0
      - A: acquire orders/42 -> pending
      - expect events node=n3 -> sent within=210ms

  - name: event stream follows a leader that has reported its own election
    clauses: [HF-11.7]
    steps:
      - A: open ttl=10m nodes=n1,n2
      - on acquire claims=orders/42:X -> queued
      - A: acquire orders/42 -> pending $w
      - expect acquire -> sent $m
      - expect await-leader node=n2 -> sent within=510ms
      - send $m -> granted
      - await $w -> granted
      - start-timer
      - elect n2
      - advance 200ms
      - A: acquire orders/43 -> granted
      - A: acquire orders/44 -> granted
      - A: acquire orders/42 -> pending
      - expect events node=n2 -> sent within=60ms

  - name: leader following can be disabled
    clauses: [HF-11.7]
    steps:
      - A: open follow-leader=false nodes=n2
      - A: acquire orders/42 -> granted $a
      - advance 30s
      - A: acquire orders/43 -> granted
      - A: release $a -> ok
      - count any node!=n2 -> sent n=0

  - name: NOT_LEADER without an address is retried
    clauses: [HF-11.7]
    steps:
      - A: open nodes=n1,n2,n3
      - on acquire times=2 -> NOT_LEADER
      - A: acquire orders/42 -> granted within=160ms
      - count acquire -> sent n=3 ids=1

  - name: short deadlines do not pin a frozen endpoint
    clauses: [HF-11.7]
    steps:
      - A: open nodes=n1,n2,n3
      - on open times=1 -> PERMITS_MISMATCH
      - A: try warm -> PERMITS_MISMATCH # completes the endpoint check (HF-11.13) without learning the leader
      - freeze nodes=n1
      - A: acquire orders/42 deadline=1s -> CANCELLED|UNAVAILABLE after=1s
      - advance 3100ms # for the probe to time out
      - A: acquire orders/42 deadline=1s -> granted
