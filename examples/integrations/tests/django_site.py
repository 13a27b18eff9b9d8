"""A Django project around the example view, whose work is an increment that is unsafe without the lock."""

import os
import time

import views
from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.db import connection, transaction

LOSES_LOCK = 3  # an order ID


def ship_order(order_id, handle):
    transaction.on_commit(handle.check)  # fails if the lock is released before the commit
    with connection.cursor() as cursor:
        [shipments] = cursor.execute("SELECT shipments FROM orders WHERE id = %s", [order_id]).fetchone()
        time.sleep(0.02)
        cursor.execute("UPDATE orders SET shipments = %s WHERE id = %s", [shipments + 1, order_id])
    if order_id == LOSES_LOCK:
        views.client.admin.revoke_grant(handle.ref)
        handle.lost.wait()


views.ship_order = ship_order
database = {"ENGINE": "django.db.backends.sqlite3", "NAME": os.environ["DATABASE"], "ATOMIC_REQUESTS": True}
settings.configure(ROOT_URLCONF="views", DATABASES={"default": database})
application = get_wsgi_application()

with views.client.lock("startup"):  # The workers are forked from a process that has a session.
    pass
