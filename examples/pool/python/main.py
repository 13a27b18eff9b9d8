"""Pools: take any free phone from a list, and then a second one.

Connects to $HOLDFAST_ENDPOINTS (default: http://127.0.0.1:7480). Run it with:

    python pool/python/main.py
"""

import os

import holdfast

ENDPOINTS = os.environ.get("HOLDFAST_ENDPOINTS", "http://127.0.0.1:7480").split(",")


def main() -> None:
    with holdfast.Client(*ENDPOINTS) as client:
        phones = ["pixel", "iphone"]
        with client.pool("phones", phones) as (caller, _handle):
            print("calling from", caller)
            with client.pool("phones", phones) as (callee, _handle):
                print("answering on", callee)


if __name__ == "__main__":
    main()
