area: under
cases:
  - name: grant is renewed and entered but not released
    clauses: [HF-11.47]
    needs: [under]
    steps:
      - A: warm-up
      - 'call Acquire {"namespace":"NAMESPACE","name":"deploy","ttl":"4s"} -> ok $x'
      - A: under $x.grant.id-$x.sessionId reenter=deploy -> pending $u
      - A: sees $u -> started token=$x.grant.token inner=$x.grant.token
      - blocked $u during=4200ms
      - A: proceed $u
      - await $u -> ok
      - A: try deploy -> HELD
      - 'call Release {"sessionId":"$x.sessionId","grantId":"$x.grant.id"} -> ok'

  - name: work fails once the grant has ended
    clauses: [HF-11.47]
    needs: [under]
    steps:
      - B: warm-up
      - A: acquire deploy lease=6s -> granted $a
      - B: under $a.grant-$a.session -> pending $u
      - B: sees $u -> started token=$a
      - A: release $a -> ok
      - B: sees $u -> stopped
      - await $u -> LOST
      - B: under $a.grant-$a.session -> LOST
      - B: under $a.grant -> INVALID_ARGUMENT

  - name: work stops if the grant cannot be renewed
    clauses: [HF-11.47, HF-11.2]
    needs: [under]
    steps:
      - A: warm-up
      - 'call Acquire {"namespace":"NAMESPACE","name":"deploy","ttl":"3s"} -> ok $x'
      - A: under $x.grant.id-$x.sessionId -> pending $u
      - A: sees $u -> started
      - cut A
      - A: sees $u -> stopped within=3s
      - await $u -> LOST
      - heal A

  - name: lost parent fails the acquire
    clauses: [HF-11.48]
    steps:
      - A: acquire deploy -> granted $p
      - revoke $p "another run"
      - A: sees $p -> lost
      - A: acquire deploy parent=$p -> LOST
      - server lock deploy -> no holder

  - name: parent that is lost during the wait fails the acquire
    clauses: [HF-11.48]
    steps:
      - A: acquire deploy -> granted $p
      - B: acquire database -> granted
      - A: acquire database parent=$p -> queued $w
      - revoke $p "another run"
      - A: sees $p -> lost
      - await $w -> LOST
      - server lock database -> no waiter

  - name: server refuses a parent that has ended
    clauses: [HF-5.6]
    steps:
      - A: acquire deploy -> granted $p
      - A: release $p -> ok
      - 'call Acquire {"namespace":"NAMESPACE","name":"deploy","parents":[{"grantId":"$p.grant","sessionId":"$p.session"}]} -> PARENT_LOST'
      - server lock deploy -> no holder
