"""A Django view that handles one request at a time for each order, across all processes.

See docs/guides/integrations.md.
"""

import logging
import os

from django.db import transaction
from django.http import HttpRequest, JsonResponse
from django.urls import path
from django.views.decorators.http import require_POST

import holdfast

ENDPOINTS = os.environ.get("HOLDFAST_ENDPOINTS", "http://127.0.0.1:7480").split(",")

client = holdfast.Client(ENDPOINTS)  # Each forked worker opens its own session.


@require_POST
@transaction.non_atomic_requests
def ship(request: HttpRequest, order_id: int) -> JsonResponse:
    try:
        with client.lock(f"orders/{order_id}", wait=2) as handle, transaction.atomic(durable=True):
            ship_order(order_id, handle)
            handle.check()  # rolls the transaction back if the lock is lost
    except holdfast.BusyError:
        return JsonResponse({"detail": "the order is busy"}, status=409)
    except holdfast.HoldfastError:  # such as an outage or a lost lock
        logging.getLogger(__name__).exception("failed to lock order %s", order_id)
        return JsonResponse({"detail": "the order could not be kept locked; check its status"}, status=503)
    return JsonResponse({"order": order_id})


def ship_order(order_id: int, handle: holdfast.Handle) -> None:
    """The work goes here."""


urlpatterns = [path("orders/<int:order_id>/ship", ship)]
