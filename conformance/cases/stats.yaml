area: stats
cases:
  - name: statistics count requests and name the blocker
    clauses: [HF-9.4, HF-19.1, HF-19.5]
    level: core
    steps:
      - A: acquire orders/42 meta=import -> granted $a
      - A: acquire orders/43 -> granted
      - A: acquire bills/1 -> granted
      - B: acquire orders/42 wait=200ms -> WAIT_LIMIT_REACHED
      - B: acquire orders/42 -> queued $w
      - C: read stats orders -> stats accuracy=EXACT holders=2 waiters=1 requests=4 acquisitions=2 contended=2 timeouts=1 series=4; 1 contended name=orders/42; 2 holder session=A holding=true; 1 blocker name=orders/42 session=A grant=$a metadata=import requests=2
      - C: read stats orders page=1 -> holder name=orders/42; no holder name=orders/43
      - C: read stats orders page=101 -> INVALID_ARGUMENT
      - A: release $a -> ok
      - await $w -> granted
      - C: read stats orders/42 -> stats waiters=0 acquisitions=2; holder session=A holding=false; holder session=B holding=true
