area: retry
cases:
  - name: SHUTTING_DOWN is retried
    clauses: [HF-11.7]
    level: core
    steps:
      - A: acquire warm -> granted
      - fault A acquire error=SHUTTING_DOWN times=2
      - A: acquire orders/42 -> granted $a
      - wire A acquire -> calls n=4 ids=2

  - name: NO_QUORUM is retried
    clauses: [HF-11.7, HF-10.2]
    level: core
    steps:
      - A: acquire warm -> granted
      - fault A acquire error=NO_QUORUM times=3
      - A: acquire orders/42 -> granted
      - wire A acquire -> calls n=5 ids=2

  # The following cases release the warm-up lock first. Otherwise the SDK could verify that grant in
  # the same batch as the acquire, and the operations of a rejected batch are retried individually.
  - name: PERMISSION_DENIED is not retried
    clauses: [HF-11.7]
    level: core
    steps:
      - A: acquire warm -> granted $warm
      - A: release $warm -> ok
      - fault A acquire error=PERMISSION_DENIED
      - A: acquire orders/42 -> PERMISSION_DENIED
      - wire A acquire -> calls n=2

  - name: PERMITS_MISMATCH is not retried
    clauses: [HF-11.7, HF-11.10]
    steps:
      - A: acquire warm -> granted $warm
      - A: release $warm -> ok
      - fault A acquire error=PERMITS_MISMATCH
      - A: acquire orders/42 -> PERMITS_MISMATCH
      - wire A acquire -> calls n=2

  - name: QUOTA_EXCEEDED is not retried
    clauses: [HF-11.10]
    steps:
      - A: acquire warm -> granted $warm
      - A: release $warm -> ok
      - fault A acquire error=QUOTA_EXCEEDED
      - A: acquire orders/42 -> QUOTA_EXCEEDED
      - wire A acquire -> calls n=2

  - name: session opens after a quota rejection
    clauses: [HF-10.6, HF-11.10]
    steps:
      - fault A open error=QUOTA_EXCEEDED
      - A: acquire orders/42 -> QUOTA_EXCEEDED
      - wire A open -> calls n=1
      - A: acquire orders/42 -> granted

  - name: UNAUTHENTICATED is returned to the caller
    clauses: [HF-11.10]
    steps:
      - A: acquire warm -> granted $warm
      - A: release $warm -> ok
      - fault A acquire error=UNAUTHENTICATED
      - A: acquire orders/42 -> UNAUTHENTICATED

  - name: failed read is retried
    clauses: [HF-11.7]
    steps:
      - A: acquire orders/42 -> granted $a
      - fault A read drop-response times=2
      - B: acquire warm -> granted
      - A: read lock orders/42 -> 1 holder token=$a
      - wire A read -> calls n=3

  - name: OpenSession is retried with the same nonce
    clauses: [HF-11.7, HF-7.4]
    steps:
      - fault A open error=NO_QUORUM times=2
      - A: acquire orders/42 -> granted
      - wire A open -> calls n=3 nonces=1

  - name: revocation with a lost response succeeds
    clauses: [HF-11.7]
    steps:
      - B: acquire orders/42 -> granted $b
      - fault A revoke drop-response
      - A: revoke-grant $b -> ok
      - B: sees $b -> lost reason=revoked

  - name: retried revocation of a missing grant fails
    clauses: [HF-11.7]
    steps:
      - B: acquire orders/42 -> granted $old
      - B: release $old -> ok
      - B: acquire orders/42 -> granted $b
      - fault A revoke error=NO_QUORUM
      - A: revoke-grant $old -> NOT_HOLDER
      - B: check $b -> held
