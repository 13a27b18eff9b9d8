area: cancel
cases:
  - name: a cancelled wait ends and leaves the queue
    clauses: [HF-4.9]
    level: core
    story:
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - B: cancel $w
      - await $w -> CANCELLED
      - server lock orders/42 -> no waiter
      - A: release $a -> ok
      - server lock orders/42 -> no holder

  - name: the caller's own patience ends a wait
    clauses: [HF-7.5, HF-11.9]
    needs: [deadline]
    story:
      - A: acquire orders/42 -> granted $a
      - B: acquire warm -> granted
      - B: acquire orders/42 deadline=700ms -> CANCELLED after=700ms within=6s
      - server lock orders/42 -> no waiter
      - A: release $a -> ok
      - server lock orders/42 -> no holder

  - name: a cancel that comes too late changes nothing
    clauses: [HF-4.9]
    story:
      - A: acquire orders/42 -> granted $a
      - A: cancel $a
      - A: check $a -> held
      - B: try orders/42 -> HELD

  - name: a grant that crosses a cancel is not left behind
    clauses: [HF-4.9, HF-7.5]
    story:
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - fault B cancel delay=500ms
      - B: cancel $w
      - await $w -> CANCELLED # before the release: until B has noticed the cancel, it may still accept the grant
      - A: release $a -> ok
      - server lock orders/42 within=10s -> no holder; no waiter
      - C: try orders/42 -> granted

  - name: a grant made while its cancelled caller is unreachable is released
    clauses: [HF-4.9, HF-7.5]
    story:
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - freeze B
      - B: cancel $w
      - await $w -> CANCELLED
      - A: release $a -> ok
      - server lock orders/42 -> 1 holder session=B
      - heal B
      - server lock orders/42 within=15s -> no holder; no waiter
      - C: try orders/42 -> granted

  - name: a cancel whose answer is lost has its effect
    clauses: [HF-4.9, HF-11.7]
    story:
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - fault B cancel lose-reply times=2
      - B: cancel $w
      - await $w -> CANCELLED
      - server lock orders/42 -> no waiter
      - A: release $a -> ok
      - C: try orders/42 -> granted

  - name: cancelling one wait leaves the others of the client alone
    clauses: [HF-4.9]
    story:
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w1
      - B: acquire orders/42 -> queued $w2
      - B: cancel $w1
      - await $w1 -> CANCELLED
      - A: release $a -> ok
      - await $w2 -> granted

  - name: a cancelled acquire of several locks holds none of them
    clauses: [HF-4.3, HF-4.9]
    story:
      - A: acquire orders/1 -> granted
      - B: acquire orders/1 orders/2 -> queued $w
      - B: cancel $w
      - await $w -> CANCELLED
      - server lock orders/1 -> no waiter
      - C: try orders/2 -> granted

  - name: a cancelled conversion keeps the old mode
    clauses: [HF-5.2, HF-4.9]
    story:
      - A: acquire orders/42:S -> granted $a
      - B: acquire orders/42:S -> granted $b
      - A: convert $a orders/42 X -> queued $w
      - A: cancel $w
      - await $w -> CANCELLED
      - A: check $a -> held claims=orders/42:S
      - server lock orders/42 -> 2 holder mode=S; no waiter
