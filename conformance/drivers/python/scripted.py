"""The driver's scripted mode. See conformance/TRANSCRIPTS.md.

The commands are those of the ordinary driver. They run in the `Simulation` of the SDK's tests, which
provides the virtual clock and detects idleness. Each transcript has its own forked process, so that
`Begin` leaves nothing of the previous one behind.
"""

import gc
import logging
import os
import sys
import traceback
from typing import Any

import driver
import reports
from gen.holdfast.conformance.v1 import script_pb as pb
from protobuf import Oneof
from scripted_transport import ScriptedTransport
from state import Job, handles, unhandled

from simulation import Simulation

BEGIN_STATUS = 75  # the exit status of a transcript's process that has read the next `Begin`


class LoopErrors(logging.Handler):
    """Records what asyncio logs about the SDK's own event loop, such as a failed callback."""

    def emit(self, record: logging.LogRecord) -> None:
        unhandled.append(self.format(record))


def read_exactly(size: int) -> bytes:
    """Read without a buffer, which the next process would lack. Exits if stdin has ended."""
    data = b""
    while len(data) < size:
        if not (chunk := os.read(0, size - len(data))):
            os._exit(0)
        data += chunk
    return data


def perform(
    step: Any, simulation: Simulation, transport: ScriptedTransport, seen: list[Any]
) -> None:
    match step:
        case Oneof(field="command", value=command):
            driver.dispatch(Job(command))
        case Oneof(field="reply", value=reply):
            transport.deliver(reply)
        case Oneof(field="advance", value=advance):
            simulation.advance(advance.max_us / 1e6, until=lambda: seen)
        case Oneof(field="collect", value=collect):
            simulation.collect(handles.pop(collect.handle).handle)
        case _:
            raise ValueError(f"unknown step {step}")
    simulation.settle()


def run_transcript(simulation: Simulation, *, begun: bool) -> None:
    """Perform steps until the next `Begin`. If `begun`, a `Begin` still awaits its result."""
    seen: list[pb.Observation] = []

    def observe(kind: Any, value: Any) -> None:
        seen.append(pb.Observation(observation=Oneof(kind, value)))

    reports.deliver = lambda report: observe("report", report)
    transport = ScriptedTransport(observe)
    transport.install()
    driver.start()
    simulation.settle()
    if begun:
        reports.write_frame(pb.StepResult())
    while True:
        step = pb.Step.from_binary(read_exactly(int.from_bytes(read_exactly(4), "big"))).step
        if step is not None and step.field == "begin":
            return
        known = len(unhandled)
        try:
            perform(step, simulation, transport, seen)
        except Exception:
            unhandled.append(traceback.format_exc())
        error = "\n".join(map(str, unhandled[known:]))
        reports.write_frame(pb.StepResult(observations=seen, now_us=simulation.now_us, error=error))
        seen.clear()


def main() -> None:
    logging.getLogger("asyncio").addHandler(LoopErrors(logging.ERROR))
    gc.freeze()  # A collection in a child would copy every page.
    status, begun = BEGIN_STATUS, False
    while status == BEGIN_STATUS:
        if (child := os.fork()) == 0:
            with Simulation() as simulation:
                run_transcript(simulation, begun=begun)
                os._exit(BEGIN_STATUS)
        status, begun = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]), True
    sys.exit(status)


if __name__ == "__main__":
    main()
