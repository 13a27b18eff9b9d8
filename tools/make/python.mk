# Python SDK.

PYTHON ?= python3
VENV   := sdk-python/.venv

# Many container images set this. The tests start Python hundreds of times, and compiling the SDK doubles that time.
unexport PYTHONDONTWRITEBYTECODE

.PHONY: python-setup
python-setup: $(VENV)/ready

$(VENV)/ready: sdk-python/requirements-dev.txt sdk-python/pyproject.toml .python-version
	$(PYTHON) -m venv --clear $(VENV)
	$(VENV)/bin/pip install --quiet --disable-pip-version-check -r sdk-python/requirements-dev.txt
	$(VENV)/bin/pip install --quiet --disable-pip-version-check --no-deps --no-build-isolation -e sdk-python
	@touch $@

.PHONY: python-test
python-test: build python-setup
	cd sdk-python && .venv/bin/python -m pytest -q

.PHONY: python-e2e
python-e2e: build python-setup
	cd sdk-python && .venv/bin/python -m pytest -q -m e2e -n 3

.PHONY: python-lint
python-lint: python-setup python-docs
	cd sdk-python && .venv/bin/ruff check . && .venv/bin/ruff format --check src
	cd sdk-python && .venv/bin/ruff check --config pyproject.toml --ignore T20 ../examples
	cd sdk-python && .venv/bin/ruff check --config pyproject.toml --extend-exclude gen ../conformance/drivers/python ../conformance/openapi ../tools/docs
	cd sdk-python && .venv/bin/mypy && .venv/bin/mypy tests/types_public.py

.PHONY: python-generate
python-generate: python-setup $(BUF)
	$(BUF) generate proto $(SDK_PROTOS) --template sdk-python/buf.gen.yaml
	$(BUF) generate proto --path proto/holdfast/conformance/v1 --template conformance/drivers/python/buf.gen.yaml

# Build the API reference in sdk-python/.docs. Warnings are errors.
.PHONY: python-docs
python-docs: python-setup
	cd sdk-python && rm -rf .docs && \
	.venv/bin/python -W error -m pdoc -t pdoc-templates -o .docs holdfast holdfast.fence holdfast.testing
