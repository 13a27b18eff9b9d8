area: leader
cases:
  - name: client follows a NOT_LEADER redirect
    clauses: [HF-11.7]
    nodes: 3
    steps:
      - A: acquire warm -> granted
      - fault A read error=NOT_LEADER leader=n2
      - A: read lock orders/42 -> lock
      - wire A read node=n2 -> calls min=1

  - name: unlisted leader is used after a probe
    clauses: [HF-11.7]
    nodes: 3
    steps:
      - A: open nodes=followers
      - A: acquire orders/42 -> granted
      - wire A read node=leader within=5s -> calls done=1 max=1 # the probe
      - wait 200ms
      - A: acquire orders/43 -> granted
      - A: acquire orders/44 -> granted
      - wire A acquire node=leader -> calls min=1

  - name: unreachable leader receives only probes
    clauses: [HF-11.7]
    nodes: 3
    steps:
      - A: open nodes=followers # simulates a load balancer
      - fault A any delay-request=1m node=leader times=1000
      - A: acquire orders/42 -> granted $a
      - A: release $a -> ok
      - A: read lock orders/42 -> lock
      - wire A acquire node=leader -> calls n=0
      - wire A release node=leader -> calls n=0
      - wire A events node=leader -> calls n=0
      - wire A any node=leader within=5s -> calls min=1 max=2 # the probe

  - name: event stream follows the leader when a request queues
    clauses: [HF-11.7, HF-11.6]
    nodes: 3
    steps:
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/41 -> granted # the response identifies the leader
      - B: acquire orders/42 -> queued $w
      - wire B events node=leader within=2s -> calls min=1 # it stays where it is once the wait has ended
      - A: release $a -> ok
      - await $w -> granted $b
      - start-timer
      - transfer leadership
      - B: acquire orders/43 -> granted # the response identifies the new leader
      - B: acquire orders/44 -> granted # sent to the new leader
      - wait 200ms
      - wire B events since=timer -> calls n=0
      - B: acquire orders/42 -> queued $again
      - wire B events since=timer within=2s -> calls min=1
      - B: release $b -> ok
      - await $again -> granted

  - name: event stream follows a leader that has reported its own election
    clauses: [HF-11.7]
    nodes: 3
    steps:
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/41 -> granted
      - B: acquire orders/42 -> queued $w
      - wire B events node=leader within=2s -> calls min=1
      - wait 600ms # B starts to poll a follower, which becomes the leader in half of the runs
      - A: release $a -> ok
      - await $w -> granted $b
      - start-timer
      - transfer leadership
      - wait 200ms
      - B: acquire orders/43 -> granted
      - B: acquire orders/44 -> granted
      - B: acquire orders/42 -> queued $again
      - wire B events node=leader since=timer within=2s -> calls min=1
      - B: release $b -> ok
      - await $again -> granted

  - name: leader following can be disabled
    clauses: [HF-11.7]
    nodes: 3
    steps:
      - A: open follow-leader=false nodes=n1
      - A: acquire orders/42 -> granted $a
      - A: acquire orders/43 -> granted
      - A: release $a -> ok
      - wire A any node=n2 -> calls n=0
      - wire A any node=n3 -> calls n=0

  - name: every node serves calls
    clauses: [HF-10.3, HF-7.1]
    nodes: 3
    steps:
      - A: open nodes=n1 follow-leader=false
      - B: open nodes=n2 follow-leader=false
      - C: open nodes=n3 follow-leader=false
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w1
      - C: acquire orders/42 -> queued $w2
      - A: release $a -> ok
      - await $w1 -> granted $b
      - B: release $b -> ok
      - await $w2 -> granted

  - name: NOT_LEADER without an address is retried
    clauses: [HF-11.7]
    nodes: 3
    steps:
      - A: acquire warm -> granted
      - fault A acquire error=NOT_LEADER times=2
      - A: acquire orders/42 -> granted
      - wire A acquire -> calls n=4 ids=2

  - name: one endpoint is sufficient
    clauses: [HF-11.7]
    nodes: 3
    steps:
      - A: open nodes=n3
      - A: acquire orders/42 -> granted

  - name: client starts with its first endpoint down
    clauses: [HF-11.7]
    nodes: 3
    steps:
      - cut A nodes=n1
      - A: acquire orders/42 -> granted $a
      - A: check $a -> held

  - name: short deadlines do not pin a frozen endpoint
    clauses: [HF-11.7]
    nodes: 3
    steps:
      - A: open
      - fault A open error=PERMITS_MISMATCH
      - A: try warm -> PERMITS_MISMATCH # completes the endpoint check (HF-11.13) without learning the leader
      - freeze A nodes=n1
      - A: acquire orders/42 deadline=1s -> CANCELLED|UNAVAILABLE
      - wait 4s # for the probe to time out
      - A: acquire orders/42 deadline=2500ms -> granted
      - cut A nodes=n1 # discards the abandoned OpenSession, which would otherwise be delivered at teardown
