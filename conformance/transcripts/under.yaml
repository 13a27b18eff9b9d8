area: under
transcripts:
  - name: grant is renewed and entered but not released
    clauses: [HF-11.47]
    steps:
      - A: open ttl=6s
      - A: acquire deploy -> granted $a
      - on acquire parents=$a -> granted grant.token=$a
      - B: under $a.grant-$a.session reenter=deploy -> pending $u
      - B: sees $u -> started token=$a inner=$a.token
      - expect renew grant_id=$a -> sent
      - expect renew grant_id=$a -> sent after=1900ms before=2001ms
      - blocked $u during=1m
      - start-timer
      - B: proceed $u
      - await $u -> ok
      - count renew grant_id=$a -> sent n=1
      - advance 1m
      - count renew -> sent n=1
      - count release -> sent n=0

  - name: work fails once the grant has ended
    clauses: [HF-11.47]
    steps:
      - A: open ttl=10m
      - A: acquire deploy -> granted $a
      - B: under $a.grant-$a.session -> pending $u
      - B: sees $u -> started token=$a
      - A: release $a -> ok
      - B: sees $u -> stopped after=10s
      - await $u -> LOST
      - B: under $a.grant-$a.session -> LOST
      - B: under $a.grant -> INVALID_ARGUMENT

  - name: work stops if the grant cannot be renewed
    clauses: [HF-11.47, HF-11.2]
    steps:
      - A: open ttl=6s
      - A: acquire deploy -> granted $a
      - B: under $a.grant-$a.session -> pending $u
      - B: sees $u -> started
      - on renew -> reset
      - B: sees $u -> stopped after=5800ms before=5900ms # 0.99 x 6 s, less the margin of 50 ms
      - await $u -> LOST
      - count renew -> sent min=3
