"""An `Execute` call that the caller's own thread sends and reads (see `_session/direct.py`).

The transport's state belongs to the engine, so a caller must not update it. The engine therefore
offers a route only while another success would change nothing, and the caller accepts only a response
with the same cluster, epoch, term and leader. The engine resumes any other call as a normal attempt.
"""

from dataclasses import dataclass

from .._gen.holdfast.v1.lock_pb import ExecuteRequest, ExecuteResponse
from .._gen.holdfast.v1.types_pb import ClusterRef
from .call import Timing
from .command import before_send
from .connect import MAX_RESPONSE_BYTES, UNARY_HEADERS, decode_unary, unary_result
from .connection import Connection
from .credentials import Credential
from .endpoint import Endpoint
from .errors import ConnectError
from .services import path_of

# The ns after which a batch takes the normal path again, so that probes and stream moves happen.
ROUTE_LIFETIME = 10**9
MAX_DIRECT_WAIT = 25 * 10**6  # ns for which a caller waits for the response itself

_PATH = path_of("LockService", "Execute")


@dataclass(frozen=True)
class Route:
    """A healthy endpoint that batches go to, and what it has last reported."""

    endpoint: Endpoint
    cluster: ClusterRef
    offered_at: int  # ns


class DirectCall:
    """A call on a borrowed connection. Only one thread at a time may use it."""

    def __init__(
        self, route: Route, connection: Connection, credential: Credential, now: int
    ) -> None:
        self.endpoint, self._cluster = route.endpoint, route.cluster
        self.credential, self.socket, self.sent = credential, connection.socket, now
        self._pool, self._connection = route.endpoint.data.http, connection
        self.open = True  # The connection is still borrowed, and has not been passed to `resume`.
        self.intact = False  # The request was started, and no interrupt has lost any bytes.

    def send(self, request: ExecuteRequest) -> None:
        body = request.to_binary()
        self._connection.send(self._pool.post(_PATH, UNARY_HEADERS, body, self.credential))
        self.intact = True

    def read(self) -> bool:
        """Read what has arrived. Returns whether to wait for more."""
        connection = self._connection
        self.intact = False
        connection.read()
        self.intact = True
        response = connection.response
        return not (
            response.complete or connection.error or len(response.body) > MAX_RESPONSE_BYTES
        )

    def routine_response(self) -> ExecuteResponse | None:
        """Return the response if it is a success that tells the transport nothing new."""
        if not self._connection.response.complete:
            return None
        try:
            response = decode_unary(self._connection.response, ExecuteResponse)
        except ConnectError:
            return None
        return response if response.cluster == self._cluster else None

    async def resume(self) -> ExecuteResponse:
        """Complete the call on the engine."""
        self.open = False
        try:
            before_send()
            return await unary_result(self._connection, ExecuteResponse)
        finally:
            self._pool.checkin(self._connection)

    def timing(self, resumed: Timing) -> Timing:
        """Return the timing of the whole call. A caller that was stuck does not make it look slow."""
        return Timing(self.sent, min(resumed.sent - self.sent, MAX_DIRECT_WAIT) + resumed.elapsed)

    def close(self) -> None:
        """Return the connection to its pool, unless `resume` has taken it."""
        if self.open:
            self.open = False
            (self._pool.give_back if self.intact else self._pool.drop)(self._connection)
