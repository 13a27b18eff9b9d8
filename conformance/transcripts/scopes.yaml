area: scopes
transcripts:
  - name: renewing an inherited lock renews the parent
    clauses: [HF-11.5]
    steps:
      - A: acquire orders lease=6s -> granted $job
      - on acquire parents=$job -> granted grant.token=$job
      - A: acquire orders parent=$job -> granted $a
      - advance 3s
      - A: renew $a -> ok
      - expect renew grant_id=$job -> sent
      - A: sees $job -> lost reason=expired after=8800ms before=9s
      - A: sees $a -> lost
      - expect release grant_id=$a -> sent
