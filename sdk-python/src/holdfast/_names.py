"""Lock names."""

import hashlib
import re
from collections.abc import Iterable, Sequence
from urllib.parse import quote

from ._errors import InvalidArgumentError
from ._types import Claim, Mode

MAX_SEGMENT_BYTES = 200
HASHED_PREFIX_BYTES = 134
_RESERVED = {"": "%", ".": "%2E", "..": "%2E%2E"}
# Such as <shop.Order object at 0x7f3a>, also after `escape_segment`.
_DEFAULT_TEXT = re.compile(r" at 0x[0-9a-fA-F]+(?:>|[,;:][^<>]*>)|%20at%200x[0-9a-fA-F]+%3E")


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


def reject_default_text(claims: Iterable[Claim]) -> None:
    """Refuse a name with an object's address, which no other process would use (HF-11.36)."""
    for claim in claims:
        if isinstance(claim.name, str) and "0x" in claim.name and _DEFAULT_TEXT.search(claim.name):
            raise InvalidArgumentError(
                f"name: {claim.name!r} contains the default text of an object, which differs "
                "between copies of that object",
                field="name",
                hint='build the name from an ID, as in "orders/{order.id}"',
            )


def overlap(these: Iterable[Claim], those: Sequence[Claim]) -> bool:
    """Report whether a name of one group is equal to, above or below a name of the other."""
    return any(_related(a.name, b.name) for a in these for b in those)


def overlap_unshared(these: Sequence[Claim], those: Sequence[Claim]) -> bool:
    """Like `overlap`, but ignore pairs of names that are both in shared mode."""
    # An acquire calls this for up to 256 handles. Loops and the substring test are the fastest form.
    for a in these:
        for b in those:
            if a.name not in b.name and b.name not in a.name:
                continue
            if _related(a.name, b.name) and not (a.mode is b.mode is Mode.SHARED):
                return True
    return False


def _related(a: str, b: str) -> bool:
    return a == b or a.startswith(b + "/") or b.startswith(a + "/")
