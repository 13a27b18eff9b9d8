# The documentation site. See tools/docs/README.md.

DEPLOY_TESTS += docs-test tutorial-test

DOCS_VENV   := .cache/docs-venv
# MkDocs is pinned, so the theme's notice about MkDocs 2 does not apply.
DOCS_PYTHON := NO_MKDOCS_2_WARNING=1 PYTHONPYCACHEPREFIX=$(ROOT)/$(DOCS_VENV)/pycache $(DOCS_VENV)/bin/python

.PHONY: docs-build
docs-build: api-docs $(DOCS_VENV)/requirements.txt
	$(DOCS_PYTHON) -m mkdocs build --config-file tools/docs/mkdocs.yml

.PHONY: docs-serve
docs-serve: api-docs $(DOCS_VENV)/requirements.txt
	$(DOCS_PYTHON) -m mkdocs serve --config-file tools/docs/mkdocs.yml

# Collect the API references of the SDKs in .cache/api, where hooks.py finds them. Javadoc's
# stylesheet imports dejavu.css, even though the Maven plugin leaves out the fonts.
.PHONY: api-docs
api-docs: python-docs java-docs ts-docs
	rm -rf .cache/api
	$(PROJECT_TOOL) ./apidoc github.com/holdfast-dev/holdfast/sdk-go $(ROOT)/sdk-go $(ROOT)/.cache/api/go credentials fence
	cp -R sdk-python/.docs .cache/api/python
	cp -R sdk-java/holdfast-client/target/reports/apidocs .cache/api/java
	mkdir -p .cache/api/java/resource-files/fonts && touch .cache/api/java/resource-files/fonts/dejavu.css
	cp -R sdk-ts/docs .cache/api/ts

.PHONY: docs-test
docs-test: docs-check docs-build $(DOCS_VENV)/requirements-test.txt
	@$(REQUIRE) "$${CHROMIUM:-chromium}" debian chromium
	$(DOCS_PYTHON) -m pytest -q -p no:cacheprovider tools/docs

.PHONY: tutorial-test
tutorial-test:
	$(call deploy-go-test,tutorial)

# The copy of a requirements file records that it is installed.
$(DOCS_VENV)/%.txt: tools/docs/%.txt | $(DOCS_VENV)/bin/pip
	$(DOCS_VENV)/bin/pip install --quiet --disable-pip-version-check --no-compile -r $<
	@cp $< $@

$(DOCS_VENV)/bin/pip:
	$(PYTHON) -m venv $(DOCS_VENV)
