area: election
transcripts:
  - name: disconnected leader is replaced
    clauses: [HF-11.3]
    steps:
      - A: open ttl=6s
      - A: campaign scheduler meta=alpha -> granted $a
      - on acquire -> queued
      - B: campaign scheduler meta=beta -> pending $w
      - expect acquire metadata=beta -> sent $m
      - on any session_id=$a -> reset
      - A: sees $a -> lost reason=expired after=5800ms before=5900ms
      - blocked $w during=200ms
      - send $a missed -> ended ended=SESSION_EXPIRED
      - send $m -> granted
      - await $w -> granted $b
      - B: read leader scheduler -> leader value=beta token=$b
