area: leader
cases:
  - name: a client follows the leader that it is told of
    clauses: [HF-11.7]
    nodes: 3
    story:
      - A: acquire warm -> granted
      - fault A read answer=NOT_LEADER leader=n2
      - A: read lock orders/42 -> lock
      - wire A read node=n2 -> calls least=1

  - name: a leader that is not among the endpoints is followed once it has answered
    clauses: [HF-11.7]
    nodes: 3
    story:
      - A: open nodes=followers
      - A: acquire orders/42 -> granted
      - wire A read node=leader within=5s -> calls done=1 most=1 # the check
      - wait 200ms
      - A: acquire orders/43 -> granted
      - A: acquire orders/44 -> granted
      - wire A acquire node=leader -> calls least=1

  - name: no call is risked on the address of a leader that has never answered
    clauses: [HF-11.7]
    nodes: 3
    story:
      - A: open nodes=followers # as behind a load balancer
      - fault A any delay=1m node=leader times=1000
      - A: acquire orders/42 -> granted $a
      - A: release $a -> ok
      - A: read lock orders/42 -> lock
      - wire A acquire node=leader -> calls n=0
      - wire A release node=leader -> calls n=0
      - wire A events node=leader -> calls n=0
      - wire A any node=leader within=5s -> calls least=1 most=2 # the check

  - name: the events move with the leader once something waits
    clauses: [HF-11.7, HF-11.6]
    nodes: 3
    story:
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - A: release $a -> ok
      - await $w -> granted $b # so its stream has begun
      - clock
      - transfer leadership
      - B: acquire orders/43 -> granted # it hears who leads
      - B: acquire orders/44 -> granted # and is answered there
      - wait 200ms
      - wire B events since=clock -> calls n=0
      - B: acquire orders/42 -> queued $again
      - wire B events since=clock within=2s -> calls least=1
      - B: release $b -> ok
      - await $again -> granted

  - name: a client that shall not follow stays with its endpoints
    clauses: [HF-11.7]
    nodes: 3
    story:
      - A: open follow-leader=false nodes=n1
      - A: acquire orders/42 -> granted $a
      - A: acquire orders/43 -> granted
      - A: release $a -> ok
      - wire A any node=n2 -> calls n=0
      - wire A any node=n3 -> calls n=0

  - name: any node serves any call
    clauses: [HF-10.3, HF-7.1]
    nodes: 3
    story:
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

  - name: a not-leader answer without an address is tried elsewhere
    clauses: [HF-11.7]
    nodes: 3
    story:
      - A: acquire warm -> granted
      - fault A acquire answer=NOT_LEADER times=2
      - A: acquire orders/42 -> granted
      - wire A acquire -> calls n=4 ids=2

  - name: one endpoint of three is enough to begin with
    clauses: [HF-11.7]
    nodes: 3
    story:
      - A: open nodes=n3
      - A: acquire orders/42 -> granted

  - name: a client begins though its first endpoint is down
    clauses: [HF-11.7]
    nodes: 3
    story:
      - cut A nodes=n1
      - A: acquire orders/42 -> granted $a
      - A: check $a -> held

  - name: callers without patience get past a first endpoint that is frozen
    clauses: [HF-11.7]
    nodes: 3
    story:
      - A: open
      - fault A open answer=FROZEN
      - A: try warm -> FROZEN # completes the endpoint check (HF-11.13) without learning the leader
      - fault A await-leader lose-request times=1000 # no other node reports the election
      - freeze A nodes=n1
      - A: acquire orders/42 deadline=1s -> CANCELLED|UNAVAILABLE
      - wait 4s # for the check
      - A: acquire orders/42 deadline=2500ms -> granted
      - cut A nodes=n1 # discards the abandoned OpenSession, which would otherwise be delivered at teardown
