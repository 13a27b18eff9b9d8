"""Like go/main.go, with the Python SDK. Usage: python sdk_contender.py NAME ENDPOINT..."""

import sys
import time

import holdfast

with holdfast.Client(*sys.argv[2:]) as client:
    while True:
        with client.lock(sys.argv[1]):
            print("held", flush=True)
            if not sys.stdin.readline():
                break
        time.sleep(0.1)  # A waiter always goes ahead of the clients that poll.
