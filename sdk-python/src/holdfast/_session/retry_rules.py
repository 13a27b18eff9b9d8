"""Classifies the operations of a failed batch, and cleans up their errors."""

from .._errors import HoldfastError
from .downgrade import is_upgrade
from .state import Op, OpKind

CLEANUP_OPS = {OpKind.RELEASE, OpKind.CANCEL}


def asks_for_more(op: Op) -> bool:
    """Report whether an operation asks for more than its owner holds."""
    return op.kind is OpKind.ACQUIRE or (op.kind is OpKind.CONVERT and is_upgrade(op))


def is_obsolete(op: Op) -> bool:
    """Report whether this is an acquire that a cancel will settle, or a cancel with nothing to do."""
    return op.target.final if op.target is not None else op.abandoned and asks_for_more(op)


def is_mandatory(op: Op) -> bool:
    """Report whether giving up on an operation could leak a grant or a queue entry."""
    return op.kind in CLEANUP_OPS or op.internal


def strip_batch_path(e: HoldfastError | None) -> HoldfastError | None:
    """Remove the `operations[i].kind.` prefix from an error, because callers do not see batches."""
    if e is None or not e.field.startswith("operations["):
        return e
    rest = e.field.partition("].")[2].partition(".")
    clean = rest[2] or rest[0]
    if clean:
        e.message = e.message.replace(e.field, clean, 1)
        e.field = clean
    return e
