"""Runs the steps of the example workflows against a secured cluster, and cancels them as a runner does."""

import os
import re
import signal
import subprocess
from contextlib import ExitStack, suppress
from pathlib import Path

import psutil
import pytest
import yaml

from conftest import BINARY, EXAMPLES, TIMEOUT, Process, eventually, node
from holdfast import Client, TLSFiles

STEP = yaml.safe_load((EXAMPLES / "github-actions/deploy.yml").read_text())["jobs"]["deploy"][
    "steps"
][-1]
PIPELINE = yaml.safe_load((EXAMPLES / "github-actions/pipeline.yml").read_text())["jobs"]["deploy"]
LOCK = "deploy/prod"

# Reports the signals that it gets, and exits with the status that it reads.
DEPLOY = """#!/bin/bash
trap 'echo INT' INT
trap 'echo TERM' TERM
echo "deploying $$"
until read -t 0; do sleep 0.05; done
read -r status
exit "$status"
"""


@pytest.fixture(scope="module")
def directory(tmp_path_factory):
    return tmp_path_factory.mktemp("cluster")


@pytest.fixture(scope="module")
def url(directory):
    with node(directory, "--secure") as url:
        yield url


@pytest.fixture(scope="module")
def client(url, directory):
    with Client(
        url, tls=TLSFiles(directory / "ca.pem"), auth_token_file=directory / "admin.token"
    ) as c:
        yield c


@pytest.fixture(scope="module")
def settings(url, directory):
    """The repository's variables and secrets, after the commands in the guide."""
    flags = [f"--endpoints={url}", f"--cacert={directory}/ca.pem"]
    flags += [f"--auth-token-file={directory}/admin.token"]

    def holdfast(command):
        return subprocess.check_output([BINARY, *command.split(), *flags], text=True).strip()

    holdfast("role set ci --subject token:ci --rule lock:default:deploy")
    return {
        "secrets.HOLDFAST_AUTH_TOKEN": holdfast("auth token create ci"),
        "vars.HOLDFAST_ENDPOINTS": url,
        "vars.HOLDFAST_CA_PEM": (directory / "ca.pem").read_text(),
    }


def runner_env(repository: str, env: dict[str, str], context: dict[str, str]) -> dict[str, str]:
    """Expand the expressions in a step's variables, and add those of the runner."""
    return {
        **{k: re.sub(r"\$\{\{ (\S+) }}", lambda m: context[m[1]], v) for k, v in env.items()},
        "GITHUB_SERVER_URL": "https://example.org",
        "GITHUB_REPOSITORY": repository,
        "GITHUB_RUN_ID": "7",
        "PATH": f"{Path(BINARY).parent}:{os.environ['PATH']}",
    }


@pytest.fixture
def start_job(settings, tmp_path, client):
    def start(repository, script=STEP["run"]):
        workspace = tmp_path / repository
        workspace.mkdir()
        (workspace / "step.sh").write_text(script)
        (workspace / "deploy.sh").write_text(DEPLOY)
        (workspace / "deploy.sh").chmod(0o755)
        env = runner_env(repository, STEP["env"], {**settings, "runner.temp": str(workspace)})
        return jobs.enter_context(Process("bash", "-e", "step.sh", env=env, cwd=workspace))

    # In a background job of a shell, SIGINT is ignored, and the step would inherit that.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    with ExitStack() as jobs:
        yield start
    eventually(lambda: not client.get_lock(LOCK).holders)


def deploying(job):
    """Wait until the job's script has started, and return its process."""
    return psutil.Process(int(job.readline().removeprefix("deploying ")))


def finish(job, status=0):
    job.send(status)
    return job.child.wait(TIMEOUT)


def start_queued(start_job, client, repository):
    job = start_job(repository)
    eventually(lambda: client.get_lock(LOCK).waiters)
    return job


def holders(client):
    return [holder.metadata for holder in client.get_lock(LOCK).holders]


def run_url(repository):
    return f"https://example.org/{repository}/actions/runs/7"


@pytest.mark.parametrize("status", [0, 3])
def test_jobs_deploy_in_turn(start_job, client, status):
    first = start_job("shop")
    script = deploying(first)
    second = start_queued(start_job, client, "billing")
    assert holders(client) == [run_url("shop")]
    assert finish(first, status) == status
    deploying(second)
    assert not script.is_running()
    assert holders(client) == [run_url("billing")]
    assert finish(second) == 0


def test_job_fails_if_its_wait_times_out(start_job, client):
    with client.lock(LOCK):
        job = start_job("shop", STEP["run"].replace("--wait 30m", "--wait 1s"))
        assert job.child.wait(TIMEOUT) == 75
    assert job.readline() is None


def test_cancelled_job_leaves_queue_without_deploying(start_job, client):
    with client.lock(LOCK):
        job = start_queued(start_job, client, "shop")
        job.child.send_signal(signal.SIGINT)
        assert job.child.wait(TIMEOUT) == -signal.SIGINT
        assert not client.get_lock(LOCK).waiters
    assert job.readline() is None


def test_cancelled_job_keeps_lock_while_it_cleans_up(start_job, client):
    first = start_job("shop")
    deploying(first)
    second = start_queued(start_job, client, "billing")
    first.child.send_signal(signal.SIGINT)
    assert first.readline() == "INT"
    assert holders(client) == [run_url("shop")]
    assert finish(first, 1) == 1
    deploying(second)


@pytest.mark.parametrize("killed", ["entry process", "process tree"])
def test_script_that_ignores_cancellation_is_dead_before_next_job(start_job, client, killed):
    first = start_job("shop", STEP["run"].replace(" -- ", " --ttl 10s -- "))
    script = deploying(first)
    second = start_queued(start_job, client, "billing")
    for name in ("INT", "TERM"):
        first.child.send_signal(signal.Signals[f"SIG{name}"])
        assert first.readline() == name
        assert holders(client) == [run_url("shop")]

    descendants = psutil.Process(first.child.pid).children(recursive=True)
    for process in descendants if killed == "process tree" else []:
        with suppress(psutil.NoSuchProcess):
            process.kill()
    first.child.kill()
    deploying(second)
    with suppress(psutil.NoSuchProcess):
        assert script.status() == psutil.STATUS_ZOMBIE


class Pipeline:
    """A run of the workflow with several steps, each of which is a new process."""

    def __init__(self, workspace: Path, settings: dict[str, str]) -> None:
        self.workspace, self.settings = workspace, settings
        workspace.mkdir()
        for name in ("migrate", "deploy"):
            script = workspace / f"{name}.sh"
            script.write_text(f'#!/bin/sh\necho "{name} $HOLDFAST_TOKEN"\n')
            script.chmod(0o755)
        (workspace / "env").touch()

    def run(self, name: str, ttl: str = "5m") -> subprocess.CompletedProcess[str]:
        step = next(step for step in PIPELINE["steps"] if step.get("name") == name)
        env = {
            **os.environ,
            **runner_env(
                self.workspace.name, {**PIPELINE["env"], **step.get("env", {})}, self.settings
            ),
            **dict(
                line.split("=", 1) for line in (self.workspace / "env").read_text().splitlines()
            ),
            "RUNNER_TEMP": str(self.workspace),
            "GITHUB_ENV": str(self.workspace / "env"),
        }
        command = ["bash", "-ec", step["run"].replace("--ttl 5m", f"--ttl {ttl}")]
        return subprocess.run(
            command, env=env, cwd=self.workspace, stdout=subprocess.PIPE, text=True, timeout=TIMEOUT
        )

    def output(self, *names: str) -> list[str]:
        """Run steps that must succeed, and return their lines."""
        lines = []
        for name in names:
            result = self.run(name)
            result.check_returncode()
            lines += result.stdout.splitlines()
        return lines


def test_pipeline_holds_one_grant_across_steps(
    settings: dict[str, str], tmp_path: Path, client: Client
) -> None:
    run = Pipeline(tmp_path / "shop", settings)
    run.output("Trust the cluster", "Lock")
    token = client.get_lock(LOCK).holders[0].grant.token
    assert run.output("Migrate", "Deploy") == [f"migrate {token}", f"deploy {token}"]
    assert holders(client) == [run_url("shop")]
    run.output("Unlock")
    assert holders(client) == []


def test_pipeline_stops_once_its_lock_has_expired(
    settings: dict[str, str], tmp_path: Path, client: Client
) -> None:
    first, second = Pipeline(tmp_path / "shop", settings), Pipeline(tmp_path / "billing", settings)
    first.output("Trust the cluster")
    first.run("Lock", ttl="1s").check_returncode()
    second.output("Trust the cluster", "Lock", "Migrate")
    late = first.run("Migrate")
    assert (late.returncode, late.stdout) == (76, "")
    first.run("Unlock")
    assert holders(client) == [run_url("billing")]
    second.output("Deploy", "Unlock")
