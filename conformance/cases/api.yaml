# These cases test the server's API and replication. Most send JSON directly, without an SDK.
area: api
cases:
  - name: implicit session ends with its grant
    clauses: [HF-4.12]
    level: core
    steps:
      - 'call Acquire {"namespace":"NAMESPACE","name":"orders/42","ttl":"20s"} -> ok $a outcome=OUTCOME_GRANTED'
      - server sessions -> 1 session
      - 'call Acquire {"namespace":"NAMESPACE","name":"orders/42"} -> ok outcome=OUTCOME_HELD'
      - 'call Release {"grantId":"$a.grant.id","sessionId":"$a.sessionId"} -> ok'
      - server sessions -> no session

  - name: wrong session or namespace is rejected
    clauses: [HF-5.3]
    level: core
    steps:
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

  - name: release is replayed after its implicit session ends
    clauses: [HF-4.12, HF-7.1]
    steps:
      - 'call Acquire {"namespace":"NAMESPACE","name":"orders/42"} -> ok $a outcome=OUTCOME_GRANTED'
      - 'call Release {"grantId":"$a.grant.id","sessionId":"$a.sessionId","requestId":"2"} -> ok $first'
      - 'call Release {"grantId":"$a.grant.id","sessionId":"$a.sessionId","requestId":"2"} -> ok $retry'
      - expect $retry.firstIndex = $first.stamp.index

  - name: nonce deduplicates a sessionless acquire
    clauses: [HF-4.12]
    steps:
      - 'call Acquire {"namespace":"NAMESPACE","name":"orders/42","nonce":"n-NAMESPACE"} -> ok $a outcome=OUTCOME_GRANTED'
      - 'call Acquire {"namespace":"NAMESPACE","name":"orders/42","nonce":"n-NAMESPACE"} -> ok $b outcome=OUTCOME_GRANTED'
      - expect $a.grant.id = $b.grant.id
      - 'call Acquire {"namespace":"NAMESPACE","name":"orders/43","nonce":"n-NAMESPACE"} -> REQUEST_ID_REUSED'
      - 'call Release {"grantId":"$a.grant.id","sessionId":"$a.sessionId"} -> ok'

  - name: renew extends an implicit session
    clauses: [HF-4.12, HF-2.2]
    steps:
      - 'call Acquire {"namespace":"NAMESPACE","name":"orders/42","ttl":"6s"} -> ok $a outcome=OUTCOME_GRANTED'
      - wait 1s
      - 'call Renew {"grantId":"$a.grant.id","sessionId":"$a.sessionId"} -> ok $r'
      - expect $r.grant.deadlines.sessionMs > $a.grant.deadlines.sessionMs
      - server lock orders/42 -> no holder
      - 'call Release {"grantId":"$a.grant.id","sessionId":"$a.sessionId"} -> SESSION_EXPIRED'

  - name: request ID deduplicates an acquire
    clauses: [HF-7.1]
    level: core
    steps:
      - 'call SessionService/OpenSession {"namespace":"NAMESPACE","ttl":"20s","nonce":"NAMESPACE"} -> ok $s'
      - 'call Acquire {"sessionId":"$s.sessionId","requestId":"5","name":"orders/42"} -> ok $a outcome=OUTCOME_GRANTED'
      - 'call Acquire {"sessionId":"$s.sessionId","requestId":"5","name":"orders/42"} -> ok $b outcome=OUTCOME_GRANTED'
      - expect $a.grant.id = $b.grant.id
      - expect $b.firstIndex = $a.stamp.index
      - server lock orders/42 -> 1 holder depth=1
      - 'call Acquire {"sessionId":"$s.sessionId","requestId":"5","name":"orders/43"} -> REQUEST_ID_REUSED'
      - 'call SessionService/CloseSession {"sessionId":"$s.sessionId"} -> ok'

  - name: acknowledged request is stale
    clauses: [HF-7.2]
    steps:
      - 'call SessionService/OpenSession {"namespace":"NAMESPACE","ttl":"20s"} -> ok $s'
      - 'call Acquire {"sessionId":"$s.sessionId","requestId":"1","name":"orders/42"} -> ok outcome=OUTCOME_GRANTED'
      - 'call Acquire {"sessionId":"$s.sessionId","requestId":"3","acked":"2","name":"orders/43"} -> ok outcome=OUTCOME_GRANTED'
      - 'call Acquire {"sessionId":"$s.sessionId","requestId":"1","name":"orders/42"} -> STALE_REQUEST'
      - 'call Acquire {"sessionId":"$s.sessionId","requestId":"2","name":"orders/44"} -> STALE_REQUEST'
      - server lock orders/44 -> no holder
      - 'call SessionService/CloseSession {"sessionId":"$s.sessionId"} -> ok'

  - name: nonce deduplicates OpenSession
    clauses: [HF-7.4]
    steps:
      - 'call SessionService/OpenSession {"namespace":"NAMESPACE","ttl":"20s","nonce":"NAMESPACE"} -> ok $a'
      - 'call SessionService/OpenSession {"namespace":"NAMESPACE","ttl":"20s","nonce":"NAMESPACE"} -> ok $b'
      - expect $a.sessionId = $b.sessionId
      - server sessions -> 1 session
      - 'call SessionService/CloseSession {"sessionId":"$a.sessionId"} -> ok'

  - name: cancel can precede its acquire
    clauses: [HF-4.9]
    steps:
      - 'call SessionService/OpenSession {"namespace":"NAMESPACE","ttl":"20s"} -> ok $s'
      - 'call Cancel {"sessionId":"$s.sessionId","requestId":"7"} -> ok outcome=OUTCOME_CANCELLED'
      - 'call Acquire {"sessionId":"$s.sessionId","requestId":"7","name":"orders/42"} -> ok outcome=OUTCOME_CANCELLED'
      - server lock orders/42 -> no holder
      - 'call SessionService/CloseSession {"sessionId":"$s.sessionId"} -> ok'

  - name: request ID deduplicates a release
    clauses: [HF-5.3, HF-7.1]
    steps:
      - 'call SessionService/OpenSession {"namespace":"NAMESPACE","ttl":"20s"} -> ok $s'
      - 'call Acquire {"sessionId":"$s.sessionId","requestId":"1","name":"orders/42"} -> ok $a'
      - 'call Acquire {"sessionId":"$s.sessionId","requestId":"2","name":"orders/42"} -> ok grant.depth=2'
      - 'call Release {"sessionId":"$s.sessionId","requestId":"3","grantId":"$a.grant.id"} -> ok depth=1'
      - 'call Release {"sessionId":"$s.sessionId","requestId":"3","grantId":"$a.grant.id"} -> ok depth=1'
      - server lock orders/42 -> 1 holder depth=1
      - 'call SessionService/CloseSession {"sessionId":"$s.sessionId"} -> ok'

  - name: release by a non-holder is rejected
    clauses: [HF-5.3]
    steps:
      - A: acquire orders/42 -> granted $a
      - 'call SessionService/OpenSession {"namespace":"NAMESPACE","ttl":"20s"} -> ok $s'
      - 'call Release {"sessionId":"$s.sessionId","requestId":"1","grantId":"$a.grant"} -> NOT_HOLDER'
      - 'call SessionService/CloseSession {"sessionId":"$s.sessionId"} -> ok'
      - A: check $a -> held

  - name: ended session rejects commands
    clauses: [HF-2.3]
    steps:
      - 'call SessionService/OpenSession {"namespace":"NAMESPACE","ttl":"20s"} -> ok $s'
      - 'call SessionService/CloseSession {"sessionId":"$s.sessionId"} -> ok'
      - 'call Acquire {"sessionId":"$s.sessionId","requestId":"1","name":"orders/42"} -> SESSION_EXPIRED'
      - 'call SessionService/RenewSession {"sessionId":"$s.sessionId"} -> SESSION_EXPIRED'
      - 'call SessionService/RenewSession {"sessionId":"999999999"} -> SESSION_NOT_FOUND'

  - name: batch operations fail independently
    clauses: [HF-7.6]
    steps:
      - 'call SessionService/OpenSession {"namespace":"NAMESPACE","ttl":"20s"} -> ok $s'
      - 'call Execute {"sessionId":"$s.sessionId","operations":[{"acquire":{"name":"orders/1","requestId":"1"}},{"release":{"grantId":"987654321","requestId":"2"}},{"acquire":{"name":"orders/2","requestId":"3"}}]} -> ok'
      - server lock orders/1 -> 1 holder
      - server lock orders/2 -> 1 holder
      - 'call SessionService/CloseSession {"sessionId":"$s.sessionId"} -> ok'

  - name: a claim cannot take more permits than exist
    clauses: [HF-3.5]
    steps:
      - 'call Acquire {"namespace":"NAMESPACE","claims":[{"name":"orders/42","permits":2,"take":3}]} -> INVALID_ARGUMENT'
      - 'call Acquire {"namespace":"NAMESPACE","claims":[{"name":"orders/42","permits":2,"take":2}]} -> ok $a outcome=OUTCOME_GRANTED'
      - 'call Release {"grantId":"$a.grant.id","sessionId":"$a.sessionId"} -> ok'

  - name: unknown JSON field is rejected
    clauses: [HF-10.6]
    steps:
      - 'call Acquire {"namespace":"NAMESPACE","name":"orders/42","tll":"3s"} -> INVALID_ARGUMENT'
      - server lock orders/42 -> no holder

  - name: acquire requires either name or claims
    clauses: [HF-10.6, HF-4.1]
    steps:
      - 'call Acquire {"namespace":"NAMESPACE"} -> INVALID_ARGUMENT|INVALID_NAME'
      - 'call Acquire {"namespace":"NAMESPACE","name":"a","claims":[{"name":"b"}]} -> INVALID_ARGUMENT'

  - name: status reports the semantics version
    clauses: [HF-10.7]
    steps:
      - 'call ClusterService/GetStatus {} -> ok $s healthy=true'
      - expect $s.semanticsVersion > 0

  - name: replicas have equal state hashes
    clauses: [HF-10.5]
    nodes: 3
    steps:
      - A: acquire orders/1 orders/2 -> granted $a
      - B: acquire orders/1 -> queued $w
      - A: release $a -> ok
      - await $w -> granted
      - converge

  - name: disk failure stops only the affected node
    clauses: [HF-10.4]
    nodes: 3
    steps:
      - A: open ttl=20s
      - A: acquire orders/42 -> granted $a
      - fill-disk n2
      - A: acquire orders/43 -> granted within=40s
      - await-exit n2 within=40s
      - A: acquire orders/44 -> granted within=40s
      - A: check $a -> held
