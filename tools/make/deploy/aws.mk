# The AWS module, applied against moto. Its instances boot in containers, which requires root.

DEPLOY_TESTS += aws-test

AWS_VENV     := .cache/aws-venv
AWS_PROVIDER := .cache/programs/terraform-provider-aws

.PHONY: aws-test
aws-test: $(AWS_VENV)/ready $(AWS_PROVIDER)/plugins
	@$(REQUIRE) tofu conda opentofu=1.11.5
	@$(REQUIRE) shellcheck conda shellcheck=0.10.0
	@$(REQUIRE) systemd-nspawn debian systemd-container
	@$(REQUIRE) mkfs.xfs debian xfsprogs
	tofu fmt -check -diff -recursive server/deploy/aws server/test/deploy/aws
	@# SC1091 reports the file of variables, which exists only on an instance.
	shellcheck --exclude SC1091 server/deploy/aws/*.sh server/deploy/aws/node/*.sh
	$(call deploy-go-test,aws)

$(AWS_VENV)/ready: server/test/deploy/aws/requirements.txt .python-version
	$(PYTHON) -m venv --clear $(AWS_VENV)
	$(AWS_VENV)/bin/pip install --quiet --disable-pip-version-check -r $<
	touch $@

$(AWS_PROVIDER)/plugins:
	@command -v micromamba > /dev/null || { echo "micromamba is required to fetch the AWS provider from conda-forge." >&2; exit 1; }
	micromamba create --yes --quiet --prefix $(ROOT)/$(AWS_PROVIDER) --override-channels --channel conda-forge terraform-provider-aws=6.46.0
