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

  - name: observer sees a vacancy but not during a handover
    clauses: [HF-11.46]
    needs: [election]
    steps:
      - C: observe scheduler -> stream $s
      - A: campaign scheduler meta=alpha -> granted $a
      - C: sees $s -> leader value=alpha
      - B: campaign scheduler meta=beta -> queued $w
      - A: resign $a -> ok
      - await $w -> granted $b
      - C: sees $s -> leader value=beta; no leader vacant
      - B: resign $b -> ok
      - C: sees $s -> leader vacant value= token=0
      - A: campaign scheduler meta=alpha -> granted $c
      - C: sees $s -> leader token=$c; 1 leader vacant

  - name: leader changes its value and keeps its term
    clauses: [HF-11.46, HF-5.7]
    needs: [election]
    steps:
      - A: campaign scheduler meta=starting -> granted $a
      - B: observe scheduler -> stream $s
      - B: sees $s -> leader value=starting
      - A: proclaim $a ready -> ok
      - B: sees $s -> leader value=ready token=$a
      - B: read leader scheduler -> leader value=ready token=$a
      - A: resign $a -> ok
      - A: proclaim $a late -> NOT_HOLDER|RELEASED|LOST

  - name: candidates are listed in queue order
    clauses: [HF-11.46]
    needs: [election]
    steps:
      - A: campaign scheduler meta=alpha -> granted
      - B: read candidates scheduler -> no candidate
      - B: campaign scheduler meta=gamma -> queued
      - A: campaign scheduler meta=beta -> queued
      - B: read candidates scheduler -> 2 candidate; candidate position=1 value=gamma; candidate position=2 value=beta

  - name: lead campaigns again after a loss
    clauses: [HF-11.45, HF-11.46]
    needs: [election]
    steps:
      - A: lead scheduler meta=alpha linger=300ms reenter=scheduler -> pending $l
      - A: sees $l -> started $first inner-matches=[0-9]+
      - revoke $first "step down"
      - A: sees $l -> stopped
      - A: sees $l -> started $second
      - A: proclaim $l ready -> ok
      - A: read leader scheduler -> leader value=ready token=$second
      - A: proceed $l fail
      - await $l -> FAILED
      - A: read leader scheduler -> no leader

  - name: lead resigns after its function has stopped
    clauses: [HF-11.45]
    needs: [election]
    steps:
      - A: lead scheduler meta=alpha linger=300ms -> pending $a
      - A: sees $a -> started
      - B: lead scheduler meta=beta -> queued $b
      - B: proclaim $b early -> NOT_HOLDER
      - A: cancel $a
      - await $a -> CANCELLED
      - B: sees $b -> started
      - B: proceed $b
      - await $b -> ok
      - server lock scheduler -> no holder; no waiter
