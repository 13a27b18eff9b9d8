area: leases
cases:
  - name: a session is renewed by itself for as long as its client lives
    clauses: [HF-11.1, HF-2.2]
    level: core
    story:
      - A: open ttl=6s
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - still $w during=9s
      - A: check $a -> held
      - wire A keep-alive -> calls least=3 most=16
      - A: release $a -> ok
      - await $w -> granted

  - name: commands renew the session, so that a busy client need not
    clauses: [HF-11.1, HF-2.2]
    story:
      - A: open ttl=15s
      - A: acquire orders/1 -> granted $a
      - wait 2500ms
      - A: acquire orders/2 -> granted
      - wait 2500ms
      - A: acquire orders/3 -> granted
      - wait 1s
      - wire A keep-alive -> calls n=0
      - A: check $a -> held

  - name: a lease ends by itself, and not before its time
    clauses: [HF-2.5, HF-2.6]
    level: core
    story:
      - A: acquire orders/42 lease=5s -> granted $a
      - B: acquire orders/42 -> queued $w
      - still $w during=1s
      - await $w -> granted
      - A: check $a -> lost reason=expired

  - name: a client counts its lease as lost before the service does
    clauses: [HF-11.2, HF-2.9]
    level: core
    story:
      - clock
      - A: acquire orders/42 lease=5s -> granted $a
      - freeze A streams # so that it has only its clock to go by
      - B: acquire orders/42 -> queued $w
      - A: sees $a -> lost reason=expired after=1500ms
      - await $w -> granted

  - name: a lease is renewed by its holder and by nobody else
    clauses: [HF-2.5, HF-11.1]
    story:
      - A: open ttl=9s
      - A: acquire orders/42 lease=6s -> granted $a
      - B: acquire orders/42 -> queued $w
      - wait 2s
      - A: renew $a -> ok
      - still $w during=4100ms
      - A: check $a -> held
      - A: sees $a -> lost reason=expired
      - await $w -> granted

  - name: renewing raises the deadline
    clauses: [HF-2.5, HF-5.3]
    level: core
    story:
      - A: acquire orders/42 lease=5s -> granted $a
      - wait 800ms
      - A: check $a -> held
      - note $before $a.left
      - A: renew $a -> ok
      - A: check $a -> held
      - expect $a.left > $before

  - name: the longest hold ends whatever is renewed
    clauses: [HF-2.5]
    story:
      - clock
      - A: acquire orders/42 max-hold=7s lease=6s -> granted $a
      - B: acquire orders/42 -> queued $w
      - wait 1500ms
      - A: renew $a -> ok
      - A: sees $a -> lost reason=expired after=3s
      - await $w -> granted

  - name: renewing a lock without a lease is done and changes nothing
    clauses: [HF-2.5]
    story:
      - A: acquire orders/42 -> granted $a
      - A: renew $a -> ok
      - A: check $a -> held

  - name: a lease that ran out leaves the session and its other locks alone
    clauses: [HF-11.3]
    level: core
    story:
      - A: acquire orders/1 lease=5s -> granted $a
      - A: acquire orders/2 -> granted $b
      - A: sees $a -> lost reason=expired
      - A: check $b -> held
      - B: try orders/2 -> HELD
      - A: try orders/3 -> granted

  - name: renewing what has run out is refused
    clauses: [HF-5.3, HF-11.3]
    story:
      - A: acquire orders/42 lease=5s -> granted $a
      - A: sees $a -> lost reason=expired
      - A: renew $a -> LOST lost=expired

  - name: releasing what has run out is no error and takes nothing from the next holder
    clauses: [HF-5.3, HF-11.9]
    level: core
    story:
      - A: acquire orders/42 lease=5s -> granted $a
      - B: acquire orders/42 -> queued $w
      - await $w -> granted $b
      - A: release $a -> ok
      - B: check $b -> held
      - server lock orders/42 -> 1 holder token=$b

  - name: releasing what has run out takes nothing from another grant of the same client
    clauses: [HF-5.3, HF-11.9]
    story:
      - A@x: acquire orders/42 lease=5s -> granted $a
      - A@y: acquire orders/42 -> queued $w
      - await $w -> granted $b
      - A: release $a -> ok
      - A: check $b -> held
      - server lock orders/42 -> 1 holder token=$b

  - name: a lock delay keeps others out after an unclean end
    clauses: [HF-4.11]
    story:
      - A: acquire orders/42 lease=5s lock-delay=4s -> granted $a
      - B: acquire orders/42 -> queued $w
      - A: sees $a -> lost reason=expired
      - server lock orders/42 -> 1 tombstone mode=X
      - still $w during=1s
      - await $w -> granted
      - server lock orders/42 -> no tombstone

  - name: a lock delay means nothing after a release
    clauses: [HF-4.11]
    story:
      - A: acquire orders/42 lock-delay=30s -> granted $a
      - A: release $a -> ok
      - server lock orders/42 -> no tombstone
      - B: try orders/42 -> granted

  - name: closing is a clean end too
    clauses: [HF-4.11, HF-11.9]
    story:
      - A: acquire orders/42 lock-delay=30s -> granted $a
      - A: close -> ok
      - B: try orders/42 -> granted

  - name: a tombstone shuts its own owner out too
    clauses: [HF-4.3, HF-4.11]
    story:
      - A: acquire orders/42 lease=5s lock-delay=10s owner=job -> granted $a
      - A: sees $a -> lost reason=expired
      - server lock orders/42 -> 1 tombstone
      - A: try orders/42 owner=job -> HELD

  - name: what blocks is told to be a tombstone
    clauses: [HF-4.2, HF-4.11]
    story:
      - A: acquire orders/42 lease=5s lock-delay=10s -> granted $a
      - A: sees $a -> lost reason=expired
      - server lock orders/42 -> 1 tombstone
      - B: acquire orders/42 wait=300ms -> WAIT_LIMIT_REACHED blocker-kind=tombstone
