area: under
cases:
  - name: detached grant is entered and stays held
    clauses: [HF-11.47]
    needs: [under]
    steps:
      - 'call Acquire {"namespace":"NAMESPACE","name":"deploy","ttl":"600s"} -> ok $x'
      - A: under $x.grant.id-$x.sessionId reenter=deploy -> pending $u
      - A: sees $u -> started token=$x.grant.token inner=$x.grant.token
      - A: proceed $u
      - await $u -> ok
      - A: try deploy -> HELD
      - 'call Release {"sessionId":"$x.sessionId","grantId":"$x.grant.id"} -> ok'
      - A: under $x.grant.id-$x.sessionId -> LOST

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
