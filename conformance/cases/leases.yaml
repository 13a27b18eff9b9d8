area: leases
cases:
  - name: session is renewed automatically
    clauses: [HF-11.1, HF-2.2]
    level: core
    steps:
      - A: open ttl=6s
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - blocked $w during=9s
      - A: check $a -> held
      - wire A keep-alive -> calls min=3 max=16
      - A: release $a -> ok
      - await $w -> granted

  # A renewal is due 4.5 to 5.5 s after a command was sent, so it is correct after a step that slow. The first
  # acquire, which also connects and opens the session, is therefore left out.
  - name: commands replace session renewals
    clauses: [HF-11.1, HF-2.2]
    steps:
      - A: open ttl=15s
      - A: acquire orders/0 -> granted $a
      - A: acquire orders/1 -> granted
      - start-timer
      - wait 1s
      - A: acquire orders/2 -> granted
      - wait 1s
      - A: acquire orders/3 -> granted
      - wait 1s
      - A: acquire orders/4 -> granted
      - wait 1s
      - A: acquire orders/5 -> granted
      - wait 1s
      - A: acquire orders/6 -> granted
      - wait 1s
      - A: acquire orders/7 -> granted
      - wire A keep-alive since=timer -> calls n=0
      - A: check $a -> held

  - name: lease expires on time
    clauses: [HF-2.5, HF-2.6]
    level: core
    steps:
      - A: acquire orders/42 lease=5s -> granted $a
      - B: acquire orders/42 -> queued $w
      - blocked $w during=1s
      - await $w -> granted
      - A: check $a -> lost reason=expired

  - name: client detects expiry before the server
    clauses: [HF-11.2, HF-2.9]
    level: core
    steps:
      - start-timer
      - A: acquire orders/42 lease=5s -> granted $a
      - freeze A streams # the client must rely on its own clock
      - B: acquire orders/42 -> queued $w
      - A: sees $a -> lost reason=expired after=1500ms
      - await $w -> granted

  - name: lease is not renewed automatically
    clauses: [HF-2.5, HF-11.1]
    steps:
      - A: open ttl=9s
      - A: acquire orders/42 lease=6s -> granted $a
      - B: acquire orders/42 -> queued $w
      - wait 2s
      - A: renew $a -> ok
      - blocked $w during=4100ms
      - A: check $a -> held
      - A: sees $a -> lost reason=expired
      - await $w -> granted

  - name: renew extends the deadline
    clauses: [HF-2.5, HF-5.3]
    level: core
    steps:
      - A: acquire orders/42 lease=5s -> granted $a
      - wait 800ms
      - A: check $a -> held
      - set $before $a.remaining
      - A: renew $a -> ok
      - A: check $a -> held
      - expect $a.remaining > $before

  - name: max hold expires despite renewal
    clauses: [HF-2.5]
    steps:
      - start-timer
      - A: acquire orders/42 max-hold=7s lease=6s -> granted $a
      - B: acquire orders/42 -> queued $w
      - wait 1500ms
      - A: renew $a -> ok
      - A: sees $a -> lost reason=expired after=3s
      - await $w -> granted

  - name: renew without a lease is a no-op
    clauses: [HF-2.5]
    steps:
      - A: acquire orders/42 -> granted $a
      - A: renew $a -> ok
      - A: check $a -> held

  - name: expiry does not affect other grants
    clauses: [HF-11.3]
    level: core
    steps:
      - A: acquire orders/1 lease=5s -> granted $a
      - A: acquire orders/2 -> granted $b
      - A: sees $a -> lost reason=expired
      - A: check $b -> held
      - B: try orders/2 -> HELD
      - A: try orders/3 -> granted

  - name: renew after expiry fails
    clauses: [HF-5.3, HF-11.3]
    steps:
      - A: acquire orders/42 lease=5s -> granted $a
      - A: sees $a -> lost reason=expired
      - A: renew $a -> LOST lost=expired

  - name: release after expiry does not affect the next holder
    clauses: [HF-5.3, HF-11.9]
    level: core
    steps:
      - A: acquire orders/42 lease=5s -> granted $a
      - B: acquire orders/42 -> queued $w
      - await $w -> granted $b
      - A: release $a -> ok
      - B: check $b -> held
      - server lock orders/42 -> 1 holder token=$b

  - name: release after expiry does not affect another thread
    clauses: [HF-5.3, HF-11.9]
    steps:
      - A@x: acquire orders/42 lease=5s -> granted $a
      - A@y: acquire orders/42 -> queued $w
      - await $w -> granted $b
      - A: release $a -> ok
      - A: check $b -> held
      - server lock orders/42 -> 1 holder token=$b

  - name: lock delay applies after expiry
    clauses: [HF-4.11]
    steps:
      - A: acquire orders/42 lease=5s lock-delay=4s -> granted $a
      - B: acquire orders/42 -> queued $w
      - A: sees $a -> lost reason=expired
      - server lock orders/42 -> 1 tombstone mode=X
      - blocked $w during=1s
      - await $w -> granted
      - server lock orders/42 -> no tombstone

  - name: lock delay does not apply after release
    clauses: [HF-4.11]
    steps:
      - A: acquire orders/42 lock-delay=30s -> granted $a
      - A: release $a -> ok
      - server lock orders/42 -> no tombstone
      - B: try orders/42 -> granted

  - name: lock delay does not apply after close
    clauses: [HF-4.11, HF-11.9]
    steps:
      - A: acquire orders/42 lock-delay=30s -> granted $a
      - A: close release -> ok
      - B: try orders/42 -> granted

  - name: tombstone blocks its former owner
    clauses: [HF-4.3, HF-4.11]
    steps:
      - A: acquire orders/42 lease=5s lock-delay=10s owner=job -> granted $a
      - A: sees $a -> lost reason=expired
      - server lock orders/42 -> 1 tombstone
      - A: try orders/42 owner=job -> HELD

  - name: tombstone is reported as a blocker
    clauses: [HF-4.2, HF-4.11]
    steps:
      - A: acquire orders/42 lease=5s lock-delay=10s -> granted $a
      - A: sees $a -> lost reason=expired
      - server lock orders/42 -> 1 tombstone
      - B: acquire orders/42 wait=300ms -> WAIT_LIMIT_REACHED blocker-kind=tombstone
