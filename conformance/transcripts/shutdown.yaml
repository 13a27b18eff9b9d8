area: shutdown
transcripts:
  - name: closed client makes no calls
    clauses: [HF-11.9]
    steps:
      - A: open nodes=n1,n2,n3
      - A: acquire orders/42 -> granted $a
      - A: close release -> ok
      - A: sees $a -> lost reason=closed
      - count any pending=true -> sent n=0
      - start-timer
      - advance 2m
      - count any -> sent n=0

  - name: close times out if the cluster is unreachable
    clauses: [HF-11.9]
    steps:
      - A: open call-timeout=2s
      - A: acquire orders/42 -> granted $a
      - cut
      - A: close release -> unavailable before=5100ms
      - A: sees $a -> lost reason=closed

  - name: closing client keeps renewing
    clauses: [HF-11.9, HF-11.1]
    steps:
      - A: open ttl=3s
      - A: acquire orders/42 -> granted $a
      - A: close timeout=60s -> pending $c
      - never lost $a during=59s
      - blocked $c
      - A: release $a -> ok
      - await $c -> ok
      - expect close abandon=false -> sent

  - name: close lets a lock expire after its timeout
    clauses: [HF-11.9, HF-11.3]
    steps:
      - A: acquire orders/42 -> granted $a
      - A: close -> ok after=10s
      - A: sees $a -> lost reason=closed
      - A: release $a -> ok
      - count close -> sent n=0
      - count release -> sent n=0
      - start-timer
      - advance 1m
      - count any -> sent n=0
