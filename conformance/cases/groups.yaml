# The runner checks in every case that a partition's function has stopped before the next one starts.
area: groups
cases:
  - name: only necessary partitions move
    clauses: [HF-11.42, HF-11.43]
    needs: [group]
    steps:
      - A: group jobs 3 meta=alpha linger=300ms -> pending $a
      - A: sees $a -> 3 started
      - server lock jobs/members -> lock permits=3 taken=1; 1 holder metadata=alpha
      - server lock jobs/parts/2 -> 1 holder mode=X metadata=alpha
      - B: group jobs 3 meta=beta -> pending $b
      - B: sees $b -> started
      - A: sees $a -> stopped
      - start-timer
      - wait 1500ms # at rest
      - wire A read since=timer -> calls n=0
      - wire A release since=timer -> calls n=0
      - wire B acquire since=timer -> calls n=0
      - A: cancel $a
      - await $a -> CANCELLED
      - B: sees $b -> 2 started; no stopped

  - name: surplus member takes over after a close
    clauses: [HF-11.42, HF-11.44, HF-11.9]
    needs: [group]
    steps:
      - A: group jobs 1 linger=1500ms -> pending $a # longer than the quiet period of B
      - A: sees $a -> started
      - B: group jobs 2 -> PERMITS_MISMATCH
      - B: group jobs 1 -> queued $b
      - A: close -> ok
      - A: sees $a -> stopped
      - B: sees $b -> started

  - name: member recovers from each loss
    clauses: [HF-11.44]
    needs: [group]
    steps:
      - A: group jobs 1 linger=300ms reenter=jobs/parts/0 -> pending $g
      - A: sees $g -> started $p inner-matches=[0-9]+
      - revoke $p "stuck"
      - A: sees $g -> stopped token=$p
      - A: sees $g -> started $q
      - request-release $q "move it"
      - A: sees $g -> stopped token=$q
      - A: sees $g -> started $r
      - end session A "restart"
      - A: sees $g -> stopped token=$r
      - A: sees $g -> started $s
      - expect $s.session != $r.session

  - name: finished function keeps its partition
    clauses: [HF-11.44]
    needs: [group]
    steps:
      - A: group jobs 1 -> pending $g
      - A: sees $g -> started $p
      - A: proceed $g
      - A: sees $g -> stopped
      - blocked $g during=300ms
      - server lock jobs/parts/0 -> 1 holder token=$p

  - name: failed function makes the member leave
    clauses: [HF-11.44]
    needs: [group]
    steps:
      - A: group jobs 2 -> pending $g
      - A: sees $g -> 2 started
      - A: proceed $g fail
      - await $g -> FAILED
      - A: try jobs -> granted # neither a partition nor the permit is left
