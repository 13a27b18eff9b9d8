"""Declared claims, with which the server avoids deadlocks between jobs (HF-11.28)."""

import secrets
import weakref
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Self

from .._gen.holdfast.v1 import lock_pb
from .._protoconv import claims_to_proto
from .._types import Claim
from .core import Core
from .scope import Owner


class Declaration:
    """The most that one run of a job holds at a time. `Client.declare` creates it.

    It applies to the acquires inside its `with` block, including those of tasks that inherit the
    block's context and those that pass one of its handles as `parent`. Other threads of the
    same job can enter it too. It makes no call of its own, so asyncio code also uses a plain `with`.

    Declarations do not nest: inside another one, the outer one applies. Detached acquires ignore
    them.
    """

    def __init__(self, core: Core, claims: tuple[Claim, ...]) -> None:
        self._core = weakref.ref(core)
        self._message = lock_pb.Declaration(
            id=secrets.token_hex(16), claims=claims_to_proto(claims)
        )

    def __enter__(self) -> Self:
        _blocks.set((*_open_blocks(), _Block(self)))
        return self

    def __exit__(self, *exc_info: object) -> None:
        if own := [block for block in _open_blocks() if block.declaration is self]:
            own[-1].ended = True
        _blocks.set(_open_blocks())


@dataclass
class _Block:
    declaration: Declaration
    ended: bool = False  # A task that outlives the block still has it in its context.


_blocks: ContextVar[tuple[_Block, ...]] = ContextVar("holdfast.declarations", default=())


def _open_blocks() -> tuple[_Block, ...]:
    return tuple([block for block in _blocks.get() if not block.ended])


def current_declaration(core: Core, owner: Owner) -> lock_pb.Declaration | None:
    """Return the declaration of the owner's parents, or else the outermost one around the caller."""
    for state in owner._ancestors:
        if state.declaration is not None and state.hold.session in core.sessions:
            return state.declaration
    for block in _blocks.get():
        if not block.ended and block.declaration._core() is core:
            return block.declaration._message
    return None
