# What no SDK does, and every server must do right: calls in JSON, without an SDK.
area: service
cases:
  - name: an acquire without a session lives and dies with its grant
    clauses: [HF-4.12]
    level: core
    story:
      - 'call Acquire {"namespace":"NAMESPACE","name":"orders/42","ttl":"20s"} -> ok $a outcome=OUTCOME_GRANTED'
      - server sessions -> 1 session
      - 'call Acquire {"namespace":"NAMESPACE","name":"orders/42"} -> ok outcome=OUTCOME_HELD'
      - 'call Release {"grantId":"$a.grant.id","sessionId":"$a.sessionId"} -> ok'
      - server sessions -> no session

  - name: a mistyped ID or the wrong namespace does not reach a grant
    clauses: [HF-5.3]
    level: core
    story:
      - 'call Acquire {"namespace":"NAMESPACE","name":"theirs"} -> ok $a outcome=OUTCOME_GRANTED'
      - 'call Acquire {"namespace":"NAMESPACE","name":"mine"} -> ok $b outcome=OUTCOME_GRANTED'
      - 'call Release {"grantId":"$a.grant.id"} -> INVALID_ARGUMENT'
      - 'call Renew {"grantId":"$a.grant.id"} -> INVALID_ARGUMENT'
      - 'call Convert {"grantId":"$a.grant.id","mode":"MODE_SHARED"} -> INVALID_ARGUMENT'
      - 'call Release {"grantId":"$a.grant.id","sessionId":"$b.sessionId"} -> NOT_HOLDER'
      - 'call Renew {"grantId":"$a.grant.id","sessionId":"$b.sessionId"} -> NOT_HOLDER'
      - 'call Convert {"grantId":"$a.grant.id","sessionId":"$b.sessionId","mode":"MODE_SHARED"} -> NOT_HOLDER'
      - 'call Release {"grantId":"$a.grant.id","sessionId":"$a.sessionId","namespace":"other"} -> SESSION_NOT_FOUND'
      - 'call Renew {"grantId":"$a.grant.id","sessionId":"$a.sessionId","namespace":"other"} -> SESSION_NOT_FOUND'
      - 'call Convert {"grantId":"$a.grant.id","sessionId":"$a.sessionId","namespace":"other","mode":"MODE_SHARED"} -> SESSION_NOT_FOUND'
      - 'call AdminService/RevokeGrant {"grantId":"$a.grant.id","namespace":"NAMESPACE"} -> INVALID_ARGUMENT'
      - 'call AdminService/RevokeGrant {"grantId":"$a.grant.id","sessionId":"$a.sessionId","namespace":"other"} -> NOT_HOLDER'
      - 'call AdminService/RevokeGrant {"grantId":"$a.grant.id","sessionId":"$b.sessionId"} -> NOT_HOLDER'
      - server lock theirs -> 1 holder mode=X
      - 'call Release {"grantId":"$a.grant.id","sessionId":"$a.sessionId","namespace":"NAMESPACE"} -> ok'
      - 'call Release {"grantId":"$b.grant.id","sessionId":"$b.sessionId"} -> ok'

  - name: a retried release gets its first result although it ended the session
    clauses: [HF-4.12, HF-7.1]
    story:
      - 'call Acquire {"namespace":"NAMESPACE","name":"orders/42"} -> ok $a outcome=OUTCOME_GRANTED'
      - 'call Release {"grantId":"$a.grant.id","sessionId":"$a.sessionId","requestId":"2"} -> ok $first'
      - 'call Release {"grantId":"$a.grant.id","sessionId":"$a.sessionId","requestId":"2"} -> ok $retry'
      - expect $retry.firstIndex = $first.stamp.index

  - name: a nonce makes an acquire without a session the same request
    clauses: [HF-4.12]
    story:
      - 'call Acquire {"namespace":"NAMESPACE","name":"orders/42","nonce":"n-NAMESPACE"} -> ok $a outcome=OUTCOME_GRANTED'
      - 'call Acquire {"namespace":"NAMESPACE","name":"orders/42","nonce":"n-NAMESPACE"} -> ok $b outcome=OUTCOME_GRANTED'
      - expect $a.grant.id = $b.grant.id
      - 'call Acquire {"namespace":"NAMESPACE","name":"orders/43","nonce":"n-NAMESPACE"} -> REQUEST_ID_REUSED'
      - 'call Release {"grantId":"$a.grant.id","sessionId":"$a.sessionId"} -> ok'

  - name: renewing a grant without a session lets it live longer
    clauses: [HF-4.12, HF-2.2]
    story:
      - 'call Acquire {"namespace":"NAMESPACE","name":"orders/42","ttl":"2s"} -> ok $a outcome=OUTCOME_GRANTED'
      - wait 1200ms
      - 'call Renew {"grantId":"$a.grant.id","sessionId":"$a.sessionId"} -> ok'
      - wait 1200ms
      - server lock orders/42 -> 1 holder
      - server lock orders/42 within=10s -> no holder
      - 'call Release {"grantId":"$a.grant.id","sessionId":"$a.sessionId"} -> SESSION_EXPIRED'

  - name: a retried acquire gets its first answer, and another command with its id is refused
    clauses: [HF-7.1]
    level: core
    story:
      - 'call SessionService/OpenSession {"namespace":"NAMESPACE","ttl":"20s","nonce":"NAMESPACE"} -> ok $s'
      - 'call Acquire {"sessionId":"$s.sessionId","requestId":"5","name":"orders/42"} -> ok $a outcome=OUTCOME_GRANTED'
      - 'call Acquire {"sessionId":"$s.sessionId","requestId":"5","name":"orders/42"} -> ok $b outcome=OUTCOME_GRANTED'
      - expect $a.grant.id = $b.grant.id
      - expect $b.firstIndex = $a.stamp.index
      - server lock orders/42 -> 1 holder depth=1
      - 'call Acquire {"sessionId":"$s.sessionId","requestId":"5","name":"orders/43"} -> REQUEST_ID_REUSED'
      - 'call SessionService/CloseSession {"sessionId":"$s.sessionId"} -> ok'

  - name: what was acknowledged is forgotten, and asking for it again has no effect
    clauses: [HF-7.2]
    story:
      - 'call SessionService/OpenSession {"namespace":"NAMESPACE","ttl":"20s"} -> ok $s'
      - 'call Acquire {"sessionId":"$s.sessionId","requestId":"1","name":"orders/42"} -> ok outcome=OUTCOME_GRANTED'
      - 'call Acquire {"sessionId":"$s.sessionId","requestId":"3","acked":"2","name":"orders/43"} -> ok outcome=OUTCOME_GRANTED'
      - 'call Acquire {"sessionId":"$s.sessionId","requestId":"1","name":"orders/42"} -> STALE_REQUEST'
      - 'call Acquire {"sessionId":"$s.sessionId","requestId":"2","name":"orders/44"} -> STALE_REQUEST'
      - server lock orders/44 -> no holder
      - 'call SessionService/CloseSession {"sessionId":"$s.sessionId"} -> ok'

  - name: a session is opened once for one nonce
    clauses: [HF-7.4]
    story:
      - 'call SessionService/OpenSession {"namespace":"NAMESPACE","ttl":"20s","nonce":"NAMESPACE"} -> ok $a'
      - 'call SessionService/OpenSession {"namespace":"NAMESPACE","ttl":"20s","nonce":"NAMESPACE"} -> ok $b'
      - expect $a.sessionId = $b.sessionId
      - server sessions -> 1 session
      - 'call SessionService/CloseSession {"sessionId":"$a.sessionId"} -> ok'

  - name: a cancel that comes first is the outcome of what comes later
    clauses: [HF-4.9]
    story:
      - 'call SessionService/OpenSession {"namespace":"NAMESPACE","ttl":"20s"} -> ok $s'
      - 'call Cancel {"sessionId":"$s.sessionId","requestId":"7"} -> ok outcome=OUTCOME_CANCELLED'
      - 'call Acquire {"sessionId":"$s.sessionId","requestId":"7","name":"orders/42"} -> ok outcome=OUTCOME_CANCELLED'
      - server lock orders/42 -> no holder
      - 'call SessionService/CloseSession {"sessionId":"$s.sessionId"} -> ok'

  - name: a release that is sent twice counts once
    clauses: [HF-5.3, HF-7.1]
    story:
      - 'call SessionService/OpenSession {"namespace":"NAMESPACE","ttl":"20s"} -> ok $s'
      - 'call Acquire {"sessionId":"$s.sessionId","requestId":"1","name":"orders/42"} -> ok $a'
      - 'call Acquire {"sessionId":"$s.sessionId","requestId":"2","name":"orders/42"} -> ok grant.depth=2'
      - 'call Release {"sessionId":"$s.sessionId","requestId":"3","grantId":"$a.grant.id"} -> ok depth=1'
      - 'call Release {"sessionId":"$s.sessionId","requestId":"3","grantId":"$a.grant.id"} -> ok depth=1'
      - server lock orders/42 -> 1 holder depth=1
      - 'call SessionService/CloseSession {"sessionId":"$s.sessionId"} -> ok'

  - name: releasing what is not held is refused, whoever holds it
    clauses: [HF-5.3]
    story:
      - A: acquire orders/42 -> granted $a
      - 'call SessionService/OpenSession {"namespace":"NAMESPACE","ttl":"20s"} -> ok $s'
      - 'call Release {"sessionId":"$s.sessionId","requestId":"1","grantId":"$a.grant"} -> NOT_HOLDER'
      - 'call SessionService/CloseSession {"sessionId":"$s.sessionId"} -> ok'
      - A: check $a -> held

  - name: an ended session says so to every command
    clauses: [HF-2.3]
    story:
      - 'call SessionService/OpenSession {"namespace":"NAMESPACE","ttl":"20s"} -> ok $s'
      - 'call SessionService/CloseSession {"sessionId":"$s.sessionId"} -> ok'
      - 'call Acquire {"sessionId":"$s.sessionId","requestId":"1","name":"orders/42"} -> SESSION_EXPIRED'
      - 'call SessionService/RenewSession {"sessionId":"$s.sessionId"} -> SESSION_EXPIRED'
      - 'call SessionService/RenewSession {"sessionId":"999999999"} -> SESSION_NOT_FOUND'

  - name: operations of a batch are carried out one by one
    clauses: [HF-7.6]
    story:
      - 'call SessionService/OpenSession {"namespace":"NAMESPACE","ttl":"20s"} -> ok $s'
      - 'call Execute {"sessionId":"$s.sessionId","operations":[{"acquire":{"name":"orders/1","requestId":"1"}},{"release":{"grantId":"987654321","requestId":"2"}},{"acquire":{"name":"orders/2","requestId":"3"}}]} -> ok'
      - server lock orders/1 -> 1 holder
      - server lock orders/2 -> 1 holder
      - 'call SessionService/CloseSession {"sessionId":"$s.sessionId"} -> ok'

  - name: slots are reserved
    clauses: [HF-3.5]
    story:
      - 'call Acquire {"namespace":"NAMESPACE","claims":[{"name":"orders/42","slots":2}]} -> INVALID_ARGUMENT'
      - 'call Acquire {"namespace":"NAMESPACE","claims":[{"name":"orders/42","slots":1}]} -> ok $a outcome=OUTCOME_GRANTED'
      - 'call Release {"grantId":"$a.grant.id","sessionId":"$a.sessionId"} -> ok'

  - name: an unknown field of a JSON call is refused
    clauses: [HF-10.6]
    story:
      - 'call Acquire {"namespace":"NAMESPACE","name":"orders/42","tll":"3s"} -> INVALID_ARGUMENT'
      - server lock orders/42 -> no holder

  - name: a request names something to acquire, in one way
    clauses: [HF-10.6, HF-4.1]
    story:
      - 'call Acquire {"namespace":"NAMESPACE"} -> INVALID_ARGUMENT|INVALID_NAME'
      - 'call Acquire {"namespace":"NAMESPACE","name":"a","claims":[{"name":"b"}]} -> INVALID_ARGUMENT'

  - name: every node tells the semantics that are in force
    clauses: [HF-10.7]
    story:
      - 'call ClusterService/GetStatus {} -> ok $s healthy=true'
      - expect $s.semanticsVersion > 0

  - name: nodes have the same state at the same index
    clauses: [HF-10.5]
    nodes: 3
    story:
      - A: acquire orders/1 orders/2 -> granted $a
      - B: acquire orders/1 -> queued $w
      - A: release $a -> ok
      - await $w -> granted
      - agree

  - name: a node whose disk fails stops, and the others go on
    clauses: [HF-10.4]
    nodes: 3
    story:
      - A: open ttl=20s
      - A: acquire orders/42 -> granted $a
      - fill n2
      - A: acquire orders/43 -> granted within=40s
      - ended n2 within=40s
      - A: acquire orders/44 -> granted within=40s
      - A: check $a -> held
