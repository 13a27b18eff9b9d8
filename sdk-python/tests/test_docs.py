"""Runs the example programs and the README snippets."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.realtime

ROOT = Path(__file__).resolve().parents[2]
EXAMPLES = sorted(ROOT.glob("examples/*/python/main.py"))
CODE_BLOCK = re.compile(r"```python\n(.*?)```", re.DOTALL)
SNIPPETS = re.findall(CODE_BLOCK, (ROOT / "sdk-python/README.md").read_text())


def run(url: str, *arguments: str) -> str:
    done = subprocess.run(
        [sys.executable, *arguments],
        env={**os.environ, "HOLDFAST_ENDPOINTS": url},
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_examples_and_snippets_are_found() -> None:
    assert len(EXAMPLES) == 8
    assert len(SNIPPETS) >= 7


@pytest.mark.parametrize("program", EXAMPLES, ids=lambda p: p.parent.parent.name)
def test_example(url: str, program: Path) -> None:
    expected = (program.parent.parent / "expected.txt").read_text()
    assert run(url, str(program)) == expected


@pytest.mark.parametrize("number", range(len(SNIPPETS)))
def test_snippet(url: str, number: int) -> None:
    run(url, "-c", SNIPPETS[number].replace("http://127.0.0.1:7480", url))


def test_thread_snippet_outlasts_a_cancellation(url: str) -> None:
    (snippet,) = [s for s in SNIPPETS if "def finish_in_thread" in s]
    check = """
import threading
async def check():
    proceed = threading.Event()
    task = asyncio.create_task(finish_in_thread(proceed.wait))
    await asyncio.sleep(0)
    task.cancel()
    done, _ = await asyncio.wait([task], timeout=0.05)
    proceed.set()
    await asyncio.wait([task])
    assert not done and task.cancelled()
asyncio.run(check())
"""
    run(url, "-c", snippet + check)


def test_group_snippet_prints(url: str) -> None:
    (snippet,) = [s for s in SNIPPETS if "client.group(" in s]
    assert "working on" in run(url, "-c", snippet.replace("http://127.0.0.1:7480", url))


def test_serverless_recipe(url: str) -> None:
    guide = (ROOT / "docs/guides/integrations.md").read_text()
    (recipe,) = re.findall(CODE_BLOCK, guide.split("\n## Serverless functions\n")[1])
    invoke = "print(*(handler({'order': 'serverless'}, None)['token'] for _ in range(2)))"
    first, second = run(url, "-c", recipe.replace("http://127.0.0.1:7480", url) + invoke).split()
    assert int(first) < int(second)
