"""Imports, including type-only ones, must follow the layers in DESIGN.md and form no cycle."""

import ast
import re
from graphlib import TopologicalSorter
from importlib.util import resolve_name
from pathlib import Path

import holdfast

PACKAGE = Path(holdfast.__file__).parent
# A module may import from its own entry and from later ones.
LAYERS = [
    "integrations",
    "__init__",
    "testing",
    "fence",
    "_api",
    "_session",
    "_transport",
    "_runtime",
    "_protoconv",
    "_names",
    "_errors",
    "_types",
    "_gen",
]


def imports(path: Path) -> list[list[str]]:
    """Return the SDK names that a file imports, such as ["_session", "state", "Op"]."""
    package = ".".join(path.parent.relative_to(PACKAGE.parent).parts)
    names = []
    for node in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
        if isinstance(node, ast.Import):
            names += [f"{alias.name}.__init__" for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            module = resolve_name("." * node.level + (node.module or ""), package)
            names += [f"{module}.{alias.name}" for alias in node.names]
    return [name.split(".")[1:] for name in names if name.startswith("holdfast.")]


def test_no_module_imports_a_higher_layer() -> None:
    for path in PACKAGE.rglob("*.py"):
        layer = path.relative_to(PACKAGE).with_suffix("").parts[0]
        for name in imports(path):
            assert name[0] in LAYERS[LAYERS.index(layer) :], f"{path} imports {'.'.join(name)}"


def source_of(name: list[str]) -> Path:
    """Return the file that defines a name from `imports`."""
    path = PACKAGE.joinpath(*name)
    for source in (path / "__init__.py", path.with_suffix(".py")):
        if name and source.is_file():
            return source
    return source_of(name[:-1] or ["__init__"])


def test_there_is_no_import_cycle() -> None:
    graph = {path: {source_of(name) for name in imports(path)} for path in PACKAGE.rglob("*.py")}
    assert PACKAGE / "_session" / "batch.py" in graph[PACKAGE / "_session" / "session.py"]
    TopologicalSorter(graph).prepare()  # Raises CycleError, which lists the files of a cycle.


def test_session_state_does_not_import_session_logic() -> None:
    leaves = {"state": {"hold_index", "tracing"}, "hold_index": set(), "tracing": set()}
    for module, expected in leaves.items():
        names = imports(PACKAGE / "_session" / f"{module}.py")
        assert {name[1] for name in names if name[0] == "_session"} == expected


def test_only_the_clock_module_reads_real_time() -> None:
    """A simulation replaces the clocks of that module, which a name imported from it would bypass."""
    real_time = re.compile(
        r"^\s*(import time\b|from time |from \S*\.clock import (?!Clock$))|\.(now|utcnow|today)\(",
        re.MULTILINE,
    )
    readers = [p.name for p in PACKAGE.rglob("*.py") if real_time.search(p.read_text("utf-8"))]
    assert readers == ["clock.py"]
