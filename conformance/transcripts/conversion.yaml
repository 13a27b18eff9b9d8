area: conversion
transcripts:
  - name: lost handle is rejected
    clauses: [HF-5.2, HF-11.3]
    steps:
      - A: acquire catalog:S max-hold=5s -> granted $a
      - A: sees $a -> lost reason=expired after=4800ms before=4950ms
      - A: convert $a catalog X -> LOST lost=expired
      - count convert -> sent n=0
