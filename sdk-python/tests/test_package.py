"""Builds the package and installs it into clean environments. Requires a package index."""

import subprocess
import sys
import zipfile
from pathlib import Path

import pytest

SDK = Path(__file__).resolve().parents[1]

PROGRAM = """
import asyncio, importlib.metadata, sys
from pathlib import Path
import holdfast, holdfast.fence, holdfast.testing

url, name, env = sys.argv[1:]
assert Path(holdfast.__file__).is_relative_to(env), holdfast.__file__
assert importlib.metadata.version("holdfast-client") == holdfast.__version__
assert [p.value for p in importlib.metadata.entry_points(group="pytest11")] == ["pytest_holdfast"]
guard = holdfast.fence.Guard()

with holdfast.Client(url) as c, c.lock(name) as h:
    guard.check(name, h.token)

async def main():
    async with holdfast.AsyncClient(url) as c, c.lock(name) as h:
        guard.check(name, h.token)
        assert await asyncio.create_task(c.lock(name).try_acquire(background=True)) is None

asyncio.run(main())
print("works")
"""


def run(*command: object, cwd: Path) -> str:
    done = subprocess.run(
        [str(part) for part in command],
        cwd=cwd,
        capture_output=True,
        text=True,
        timeout=300,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.mark.realtime
def test_wheel_in_a_clean_environment(url: str, name: str, tmp_path: Path) -> None:
    python, pins = sys.executable, SDK / "requirements-dev.txt"
    run(python, "-m", "build", "--sdist", "--no-isolation", "-o", tmp_path, SDK, cwd=tmp_path)
    (source,) = tmp_path.glob("holdfast_client-*.tar.gz")
    run(
        python,
        "-m",
        "pip",
        "wheel",
        "--quiet",
        "--no-deps",
        "--no-build-isolation",
        "-w",
        tmp_path,
        source,
        cwd=tmp_path,
    )
    (wheel,) = tmp_path.glob("holdfast_client-*-py3-none-any.whl")
    names = zipfile.ZipFile(wheel).namelist()
    assert "holdfast/py.typed" in names
    (licence,) = (n for n in names if n.endswith("/LICENSE"))
    assert zipfile.ZipFile(wheel).read(licence) == (SDK.parent / "LICENSE").read_bytes()
    assert {n.split("/")[0] for n in names} == {"holdfast", "pytest_holdfast", names[-1].split("/")[0]}
    env = tmp_path / "env"
    run(python, "-m", "venv", env, cwd=tmp_path)
    theirs = env / "bin" / "python"
    run(
        theirs,
        "-m",
        "pip",
        "install",
        "--quiet",
        "--disable-pip-version-check",
        "--only-binary",
        ":all:",
        "-c",
        pins,
        wheel,
        cwd=tmp_path,
    )
    run(theirs, "-m", "pip", "check", cwd=tmp_path)
    assert run(theirs, "-W", "error", "-c", PROGRAM, url, name, env, cwd=tmp_path) == "works\n"
