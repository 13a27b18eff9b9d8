"""A FastAPI endpoint that handles one request at a time for each order, across all processes.

See docs/guides/integrations.md.
"""

import asyncio
import logging
import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Annotated

from fastapi import Depends, FastAPI, Request
from fastapi.responses import JSONResponse

import holdfast

ENDPOINTS = os.environ.get("HOLDFAST_ENDPOINTS", "http://127.0.0.1:7480").split(",")


@asynccontextmanager
async def lifespan(app: FastAPI) -> AsyncIterator[None]:
    async with holdfast.AsyncClient(ENDPOINTS) as client:
        app.state.locks = client
        yield


app = FastAPI(lifespan=lifespan)


async def lock_order(order_id: int) -> AsyncIterator[holdfast.AsyncHandle]:
    async with app.state.locks.lock(f"orders/{order_id}", wait=2) as handle:
        yield handle


# scope="function" leaves the block before the response is sent, so the caller learns of a lost lock.
OrderLock = Annotated[holdfast.AsyncHandle, Depends(lock_order, scope="function")]


@app.post("/orders/{order_id}/ship")
async def ship(order_id: int, handle: OrderLock) -> dict[str, int | str]:
    await asyncio.sleep(0.1)  # The work goes here.
    return {"order": order_id, "token": str(handle.token)}  # JavaScript would round a large number.


@app.exception_handler(holdfast.BusyError)
async def busy(request: Request, error: Exception) -> JSONResponse:
    return JSONResponse({"detail": "the order is busy"}, 409, {"Retry-After": "1"})


@app.exception_handler(holdfast.HoldfastError)  # such as an outage or a lost lock
async def unavailable(request: Request, error: Exception) -> JSONResponse:
    logging.getLogger(__name__).error("failed to lock %s: %s", request.url.path, error)
    return JSONResponse({"detail": "the order could not be kept locked; check its status"}, 503)
