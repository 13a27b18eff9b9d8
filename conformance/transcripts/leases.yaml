area: leases
transcripts:
  - name: commands replace session renewals
    clauses: [HF-11.1, HF-2.2]
    steps:
      - A: open ttl=15s
      - A: acquire orders/0 -> granted $a
      - advance 4s
      - A: acquire orders/1 -> granted
      - advance 4s
      - A: acquire orders/2 -> granted
      - advance 4s
      - A: acquire orders/3 -> granted
      - count keep-alive -> sent n=0
      - expect keep-alive -> sent after=16500ms before=17501ms
      - A: check $a -> held at-risk=false

  - name: client detects expiry before the server
    clauses: [HF-11.2, HF-2.9]
    steps:
      - A: acquire orders/42 lease=5s -> granted $a
      - advance 4890ms
      - A: check $a -> held
      - A: sees $a -> lost reason=expired before=4910ms # 0.99 x 5 s, less the margin of 50 ms
      - A: check $a -> lost reason=expired

  - name: lease is not renewed automatically
    clauses: [HF-2.5, HF-11.1]
    steps:
      - A: open ttl=9s
      - A: acquire orders/42 lease=6s -> granted $a
      - advance 2s
      - A: renew $a -> ok
      - A: sees $a -> lost reason=expired after=7800ms before=7951ms
      - count renew -> sent n=1

  - name: renew extends the deadline
    clauses: [HF-2.5, HF-5.3]
    steps:
      - A: acquire orders/42 lease=5s -> granted $a
      - advance 4s
      - A: check $a -> held
      - assert $a.remaining < 1s
      - A: renew $a -> ok
      - assert $a.remaining > 4800ms
      - expect renew grant_id=$a -> sent

  - name: max hold expires despite renewal
    clauses: [HF-2.5]
    steps:
      - A: acquire orders/42 max-hold=7s lease=6s -> granted $a
      - advance 5s
      - A: renew $a -> ok
      - A: sees $a -> lost reason=expired after=6800ms before=6950ms

  - name: expiry does not affect other grants
    clauses: [HF-11.3]
    steps:
      - A: acquire orders/1 lease=5s -> granted $a
      - A: acquire orders/2 -> granted $b
      - A: sees $a -> lost reason=expired before=5s
      - never lost $b during=1m
      - A: try orders/3 -> granted session=$b
      - count release grant_id=$b -> sent n=0

  - name: renew after expiry fails
    clauses: [HF-5.3, HF-11.3]
    steps:
      - A: acquire orders/42 lease=5s -> granted $a
      - A: sees $a -> lost reason=expired before=5s
      - A: renew $a -> LOST lost=expired
      - count renew -> sent n=0

  - name: release after expiry does not affect another thread
    clauses: [HF-5.3, HF-11.9]
    steps:
      - A@x: acquire orders/42 lease=5s -> granted $a
      - start-timer
      - on acquire -> queued
      - A@y: acquire orders/42 -> pending $w
      - expect acquire -> sent $m
      - advance 5s
      - send $a -> lost ended=LEASE_EXPIRED
      - send $m -> granted
      - A: sees $a -> lost reason=expired
      - await $w -> granted $b
      - A: release $a -> ok
      - never lost $b during=1s
      - A: check $b -> held
      - count release grant_id=$b -> sent n=0
