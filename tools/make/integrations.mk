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
	$(INTEGRATION_PYTEST) $(INTEGRATION_TESTS) $(addprefix --ignore $(INTEGRATION_TESTS)/,test_postgres.py test_schedulers.py test_redis_proxy.py test_redis_failover.py)

.PHONY: integrations-schedulers
integrations-schedulers: build python-setup ts-setup $(FRAMEWORKS)/ready $(NESTJS_EXAMPLE)/node_modules/ready
	cd $(NESTJS_EXAMPLE) && npm run --silent build
	$(INTEGRATION_PYTEST) $(INTEGRATION_TESTS)/test_schedulers.py

# Requires `postgres` on PATH or in Debian's location. The tests mostly wait for sessions to expire.
.PHONY: integrations-postgres
integrations-postgres: build python-setup java-driver ts-setup $(FRAMEWORKS)/ready .cache/postgres/ready
	go build -o .cache/postgres/account ./$(POSTGRES_EXAMPLE)/go
	$(INTEGRATION_PYTEST) -n 2 $(INTEGRATION_TESTS)/test_postgres.py

REDIS_CLIENTS := $(INTEGRATION_TESTS)/redis_clients
REDIS_CACHE   := .cache/redis-clients

# After `build`, only three packages are compiled again.
.PHONY: testcommands-build
testcommands-build: build
	go -C server build -tags $(TAGS),testcommands -ldflags "-s -w" -o $(ROOT)/bin/holdfast-testcommands ./cmd/holdfast

# Test the Redis proxy with real lock libraries. Requires `redis-server` on PATH, as the control.
.PHONY: redis-proxy-e2e
redis-proxy-e2e: testcommands-build python-setup $(FRAMEWORKS)/ready $(REDIS_CACHE)/ready
	$(INTEGRATION_PYTEST) $(INTEGRATION_TESTS)/test_redis_proxy.py $(INTEGRATION_TESTS)/test_redis_failover.py

# The tests of bsm/redislock have a fixed address, which an additional file replaces.
$(REDIS_CACHE)/ready: export GOWORK := off
$(REDIS_CACHE)/ready: $(REDIS_CLIENTS)/requirements.txt $(wildcard $(REDIS_CLIENTS)/go/*) $(REDIS_CLIENTS)/node/package-lock.json | python-setup
	rm -rf $(@D) && mkdir -p $(@D)/redis-py
	$(VENV)/bin/pip download --quiet --disable-pip-version-check --no-deps --dest $(@D) -r $<
	tar -xzf $(@D)/redis-*.tar.gz -C $(@D)/redis-py --strip-components 1
	go -C $(REDIS_CLIENTS)/go build -o $(ROOT)/$(@D)/contender .
	cp -R "$$(go -C $(REDIS_CLIENTS)/go list -m -f '{{.Dir}}' github.com/bsm/redislock)" $(@D)/redislock && chmod -R u+w $(@D)/redislock
	echo 'package redislock_test; import "os"; func init() { redisOpts.Addr = os.Getenv("REDIS_ADDRESS") }' > $(@D)/redislock/address_test.go
	go -C $(@D)/redislock test -vet=off -c -o ../redislock.test
	cd $(REDIS_CLIENTS)/node && npm ci --silent --ignore-scripts --no-audit --no-fund
	@touch $@

.PHONY: frameworks-setup redis-clients-setup
frameworks-setup: $(FRAMEWORKS)/ready
redis-clients-setup: $(REDIS_CACHE)/ready

step-integrations-schedulers step-integrations-postgres: step-build step-ts-setup step-frameworks-setup
step-integrations-postgres: step-java-driver

$(FRAMEWORKS)/ready: $(INTEGRATION_TESTS)/requirements.txt .python-version | python-setup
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
