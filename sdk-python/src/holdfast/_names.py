"""Lock names."""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Sequence
from urllib.parse import quote

from ._types import Claim, Mode

MAX_SEGMENT_BYTES = 200
HASHED_PREFIX_BYTES = 134
_RESERVED = {"": "%", ".": "%2E", "..": "%2E%2E"}


def escape_segment(text: str) -> str:
    """Escape any string, such as a URL or a file path, into one segment of a lock name (HF-1.5).

    All SDKs and the CLI give the same result. A result longer than 200 bytes is shortened and ends
    with the SHA-256 of the input.
    """
    raw = text.encode("utf-8", "surrogatepass")
    segment = _RESERVED.get(text) or quote(raw, safe="")
    if len(segment) <= MAX_SEGMENT_BYTES:
        return segment
    return f"{segment[:HASHED_PREFIX_BYTES]}%%{hashlib.sha256(raw).hexdigest()}"


def overlap(these: Iterable[Claim], those: Iterable[Claim]) -> bool:
    """Report whether a name of one group is equal to, above or below a name of the other."""
    left, right = [claim.name + "/" for claim in these], [claim.name + "/" for claim in those]
    return any(a.startswith(b) or b.startswith(a) for a in left for b in right)


def overlap_unshared(these: Sequence[Claim], those: Sequence[Claim]) -> bool:
    """Like `overlap`, but ignore pairs of names that are both in shared mode."""
    return overlap([c for c in these if c.mode is not Mode.SHARED], those) or overlap(
        these, [c for c in those if c.mode is not Mode.SHARED]
    )
