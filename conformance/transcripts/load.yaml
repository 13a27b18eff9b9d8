area: load
transcripts:
  - name: concurrent acquires are batched
    clauses: [HF-11.6, HF-10.6]
    steps:
      - A: acquire first -> granted
      - start-timer
      - on acquire delay=20ms -> granted
      - A: flood 200 bulk -> granted before=50ms
      - count acquire batch=1 -> sent n=1 # it is sent immediately
      - count acquire batch=32 -> sent n=32 # the second batch
      - count acquire batch=167 -> sent n=167

  - name: renewals continue with 500 waiters
    clauses: [HF-11.1]
    steps:
      - A: open ttl=9s
      - A: acquire bills -> granted $a
      - on acquire -> queued
      - A: flood 500 orders/42 same -> pending
      - never at-risk $a during=30s
      - count acquire -> sent n=501
      - count keep-alive -> sent min=9

  - name: reads are limited to 100 in flight
    clauses: [HF-11.12]
    steps:
      - on read delay=1200ms -> ok
      - A: read lock orders/42 times=201 -> ok before=3610ms
      - count read at<1200ms -> sent n=100
      - count read at<2400ms -> sent n=200
      - count read -> sent n=201
