"""The Python equivalent of runGoClient. Arguments: endpoint and lock name."""

import os
import sys

from opentelemetry import context, propagate, trace
from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor

import holdfast

provider = TracerProvider()
provider.add_span_processor(BatchSpanProcessor(OTLPSpanExporter()))
trace.set_tracer_provider(provider)
context.attach(propagate.extract({key.lower(): value for key, value in os.environ.items()}))

endpoint, name = sys.argv[1:]
with holdfast.Client(endpoint, follow_leader=False) as client:
    with client.lock(name, lease=600).shared() as handle:
        provider.get_tracer("test").start_span("work").end()
        handle.upgrade()
        handle.renew()
with holdfast.Client(endpoint, trace_lock_names=False) as client:
    client.lock(name).acquire().release()
provider.shutdown()
