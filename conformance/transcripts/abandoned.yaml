area: abandoned
transcripts:
  - name: collected handle is released within one TTL
    clauses: [HF-11.37]
    steps:
      - A: open ttl=30s
      - A: acquire orders/1 -> granted $kept
      - A: acquire orders/2 -> granted $a
      - A: collect $a
      - expect release grant_id=$a -> sent after=15s before=30001ms
      - never lost $kept during=1m
      - count release -> sent n=1

  - name: collected handle does not delay a close
    clauses: [HF-11.37, HF-11.9]
    allow: [lost-handles]
    steps:
      - A: acquire orders/1 -> granted $a
      - A: collect $a
      - A: close -> ok before=2s # an SDK may poll for collections
      - count release -> sent n=0 # its work may still be running
      - count close -> sent n=0
