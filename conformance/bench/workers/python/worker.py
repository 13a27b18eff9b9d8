"""The Python worker of `make bench`. ../README.md defines its protocol."""

import asyncio
import sys

import asynchronous
import blocking
from clients import FLAVORS


def main() -> None:
    flavor, endpoints = sys.argv[1], sys.argv[2].split(",")
    if flavor == "asyncio":
        asyncio.run(asynchronous.serve(endpoints))
    else:
        blocking.serve(lambda: FLAVORS[flavor](endpoints))


if __name__ == "__main__":
    main()
