# The addresses of a name are endpoints like any other, and a transcript resolves no names.
area: addresses
transcripts:
  - name: silent endpoints delay the first acquire by a quarter of a second
    clauses: [HF-11.13]
    steps:
      - A: open nodes=n2,n3,n1
      - freeze nodes=n2,n3
      - A: acquire orders/42 -> granted $a before=260ms
      - A: release $a -> ok

  - name: silent endpoint delays the first read by one attempt
    clauses: [HF-11.7]
    steps:
      - A: open nodes=n2,n1
      - freeze nodes=n2
      - A: read lock orders/42 -> no holder before=3060ms
