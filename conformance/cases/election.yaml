area: election
cases:
  - name: resigning elects the next candidate
    clauses: [HF-4.7, HF-11.9]
    needs: [election]
    steps:
      - A: campaign scheduler meta=alpha -> granted $a
      - B: campaign scheduler meta=beta -> queued $w
      - C: read leader scheduler -> leader value=alpha token=$a
      - A: resign $a -> ok
      - await $w -> granted $b
      - C: read leader scheduler -> leader value=beta token=$b
      - expect $b.token > $a.token

  - name: no leader without candidates
    clauses: [HF-9.1]
    needs: [election]
    steps:
      - A: read leader scheduler -> no leader

  - name: observer sees each leader
    clauses: [HF-9.3]
    needs: [election]
    steps:
      - C: observe scheduler -> stream $s
      - A: campaign scheduler meta=alpha -> granted $a
      - C: sees $s -> leader value=alpha token=$a
      - B: campaign scheduler meta=beta -> queued $w
      - A: resign $a -> ok
      - await $w -> granted $b
      - C: sees $s -> leader value=beta token=$b

  - name: disconnected leader is replaced
    clauses: [HF-11.3, HF-2.3]
    needs: [election]
    steps:
      - A: open ttl=5s
      - A: campaign scheduler meta=alpha -> granted $a
      - B: campaign scheduler meta=beta -> queued $w
      - cut A
      - A: sees $a -> lost reason=expired
      - await $w -> granted $b
      - C: read leader scheduler -> leader value=beta token=$b
