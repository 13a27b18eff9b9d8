"""The default session metadata (HF-11.19)."""

import os
import socket
import sys
from pathlib import PurePath


def client_metadata(configured: str | None) -> str:
    """Return `configured`, or describe this process. Nothing is cached, because of forks."""
    if configured is not None:
        return configured
    text = f"{_program():.64}, {socket.gethostname() or 'unknown host':.64}, pid {os.getpid()}"
    return text.encode(errors="replace").decode()


def _program() -> str:
    # A program may have shifted sys.argv, so that it starts with an argument.
    main = sys.modules.get("__main__")
    module: str = getattr(getattr(main, "__spec__", None), "name", "__main__")
    if module != "__main__":
        return module.removesuffix(".__main__")
    path = PurePath(getattr(main, "__file__", None) or "")
    return (path.parent if path.name == "__main__.py" else path).name or "python"
