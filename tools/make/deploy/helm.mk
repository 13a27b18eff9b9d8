# The Helm chart.

CHART        := server/deploy/helm/holdfast
DEPLOY_TESTS += helm-test

# Installs the chart in a temporary Kubernetes cluster. Requires Linux and root.
.PHONY: helm-test
helm-test: helm-programs
	$(call deploy-go-test,helm) -parallel 3 -skip '^TestOperator'

.PHONY: helm-programs
helm-programs:
	@$(REQUIRE) helm conda kubernetes-helm=4.2.0
	@$(REQUIRE) kubectl conda kubernetes-client=1.34.3
	@$(REQUIRE) etcd conda etcd=3.4.16
	@$(REQUIRE) coredns conda coredns=1.8.4
	@for program in kube-apiserver kube-controller-manager kube-scheduler kube-proxy kubelet; do \
		$(REQUIRE) $$program conda kubernetes-server=1.34.3; \
	done
	@for program in containerd runc iptables openssl; do $(REQUIRE) $$program debian $$program; done
	@$(REQUIRE) ip debian iproute2
	@$(REQUIRE) redis-cli debian redis-tools
	@$(REQUIRE) /usr/lib/cni/ptp debian containernetworking-plugins

# A chart can read only its own files, so it has a copy of the alert rules.
.PHONY: helm-generate
helm-generate:
	@rm -rf $(CHART)/rules
	@cp -R server/deploy/monitoring/rules $(CHART)/rules
