# Tests of the Python integrations and the recipes, and of the SQL fencing helpers against PostgreSQL.

INTEGRATION_TESTS  := examples/integrations/tests
POSTGRES_EXAMPLE   := examples/integrations/postgres
NESTJS_EXAMPLE     := examples/integrations/nestjs
# The frameworks stay out of the SDK's environment, so its own tests show that it does not need them.
FRAMEWORKS         := .cache/python-frameworks
INTEGRATION_PYTEST := PYTHONPATH=$(ROOT)/$(FRAMEWORKS) $(VENV)/bin/python -m pytest -q

# Requires `redis-server` on PATH, as Celery's broker and for the fencing script.
.PHONY: integrations-python
integrations-python: build python-setup $(FRAMEWORKS)/ready
	$(INTEGRATION_PYTEST) $(INTEGRATION_TESTS) $(addprefix --ignore $(INTEGRATION_TESTS)/,test_postgres.py test_schedulers.py)

.PHONY: integrations-schedulers
integrations-schedulers: build python-setup ts-setup $(FRAMEWORKS)/ready $(NESTJS_EXAMPLE)/node_modules/ready
	cd $(NESTJS_EXAMPLE) && npm run --silent build
	$(INTEGRATION_PYTEST) $(INTEGRATION_TESTS)/test_schedulers.py

# Requires `postgres` on PATH or in Debian's location. The tests mostly wait for sessions to expire.
.PHONY: integrations-postgres
integrations-postgres: build python-setup java-driver ts-setup $(FRAMEWORKS)/ready .cache/postgres/ready
	go build -o .cache/postgres/account ./$(POSTGRES_EXAMPLE)/go
	$(INTEGRATION_PYTEST) -n 2 $(INTEGRATION_TESTS)/test_postgres.py

step-integrations-python: build python-setup $(FRAMEWORKS)/ready
step-integrations-schedulers: build python-setup ts-setup $(FRAMEWORKS)/ready
step-integrations-postgres: build python-setup java-driver ts-setup $(FRAMEWORKS)/ready

$(FRAMEWORKS)/ready: $(INTEGRATION_TESTS)/requirements.txt | python-setup
	rm -rf $(@D)
	$(VENV)/bin/pip install --quiet --disable-pip-version-check --no-deps --no-compile --target $(@D) -r $<
	@touch $@

# The PostgreSQL drivers for Java and Node.
.cache/postgres/ready: $(POSTGRES_EXAMPLE)/java/pom.xml $(POSTGRES_EXAMPLE)/node/package-lock.json
	rm -rf $(@D)/java
	mvn -q -B -C -f $< dependency:copy-dependencies -DoutputDirectory=$(ROOT)/$(@D)/java
	cd $(POSTGRES_EXAMPLE)/node && npm ci --silent --ignore-scripts --no-audit --no-fund
	@touch $@

$(NESTJS_EXAMPLE)/node_modules/ready: $(NESTJS_EXAMPLE)/package-lock.json
	cd $(NESTJS_EXAMPLE) && npm ci --silent --ignore-scripts --no-audit --no-fund
	@touch $@
