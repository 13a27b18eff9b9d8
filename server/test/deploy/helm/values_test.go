package helm

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"
)

// eksFlags completes the EKS values, and enables every optional object.
var eksFlags = []string{
	"--values=" + chart + "/values-eks.yaml",
	"--set=image.repository=localhost/holdfast,auth.serviceAccounts.issuer=https://oidc.example.com/id/1",
	"--set=gateways.enabled=true,gateways.autoscaling.enabled=true,metrics.serviceMonitor.enabled=true,metrics.rules.enabled=true",
	"--set=redisProxy.enabled=true",
	"--set=networkPolicy.monitoring[0].ipBlock.cidr=10.0.1.0/24",
}

func render(flags ...string) (string, error) {
	return run("", "helm", append([]string{"template", "holdfast", chart}, flags...)...)
}

// renderAll decodes the objects of one template.
func renderAll[T any](t *testing.T, template string, flags ...string) (objects []T) {
	t.Helper()
	out, err := render(append([]string{"--show-only=templates/" + template}, flags...)...)
	check(t, err)
	for document := range strings.SplitSeq(out, "\n---\n") {
		var object T
		check(t, yaml.Unmarshal([]byte(document), &object))
		objects = append(objects, object)
	}
	return objects
}

func TestInvalidValuesAreRejected(t *testing.T) {
	for values, want := range map[string]string{
		"image.repository=":           "image.repository is required",
		"image.repository=holdfast:1": "/image/repository",
		"replica=3":                   "'replica' not allowed",
		"replicas=4":                  "/replicas",
		"persistence.size=20GB":       "/persistence/size",
		"fullnameOverride=" + strings.Repeat("a", 39):              "at most 38",
		"tls.existingSecret=":                                      "exactly one of tls.",
		"tls.certManager.enabled=true":                             "exactly one of tls.",
		"auth.serviceAccounts.enabled=false":                       "auth.adminTokenSecret is required",
		"auth.serviceAccounts.issuer=":                             "/auth/serviceAccounts/issuer",
		"encryption.kmsKeyArn=alias/holdfast":                      "/encryption/kmsKeyArn",
		"encryption.kmsKeyArn=arn:aws:kms:r:111122223333:key/1":    "at most one of encryption.",
		"backup.url=/tmp":                                          "/backup/url",
		"backup.url=gs://backups":                                  "at most one of backup.",
		"backup.url=azblob://backups":                              "at most one of backup.",
		"backup.url=s3://backups":                                  "at most one of backup.",
		"backup.restoreCheck.schedule=weekly":                      "/backup/restoreCheck/schedule",
		"backup.existingClaim=,recovery.step=restore":              "requires backup.url",
		"recovery.ordinal=3":                                       "less than replicas",
		"shutdownDelaySeconds=40,terminationGracePeriodSeconds=45": "terminationGracePeriodSeconds",
		"config.drain=2h":                                          "terminationGracePeriodSeconds",
		"config.backup.interval=1d":                                "maxAge must exceed",
		"resources.requests.memory=4Gi":                            "resources.requests.memory must not exceed",
		"gateways.resources.limits.cpu=0.001":                      "gateways.resources.requests.cpu must not exceed",
		"gateways.autoscaling.minReplicas=7":                       "must not exceed maxReplicas",
		"gateways.autoscaling.enabled=true":                        "requires gateways.enabled",
		"redisProxy.enabled=true":                                  "redisProxy.tlsSecret is required",
		"redisProxy.tlsSecret=holdfast-tls":                        "must not be the nodes' Secret",
		"redisProxy.namespace=system":                              "/redisProxy/namespace",
		"redisProxy.defaultTTL=25h":                                "from 1s to 24h",
		"redisProxy.defaultTTL=0s":                                 "from 1s to 24h",
		"redisProxy.resources.requests.memory=1Gi":                 "redisProxy.resources.requests.memory must not exceed",
		"metrics.serviceMonitor.clientCertSecret=":                 "Prometheus has no credential",
		"image.repository=/holdfast":                               "/image/repository",
		"resources.limits.memory=128Mi":                            "at least 256Mi",
		"service.type=LoadBalancer":                                "add an ipBlock",
		"networkPolicy.clients[0].namespaceSelector.name=billing":  "'name' not allowed",
		"extraEnv[0].name=HOLDFAST_AUTH_ENABLED":                   "HOLDFAST_AUTH_ENABLED is managed",
		"config.shutdown_wait=1s":                                  "config.shutdown_wait is managed",
		"config.bootstrap=true":                                    "config.bootstrap is managed",
		"config.auth.enabled=false":                                "config.auth.enabled is managed",
	} {
		t.Run(values, func(t *testing.T) {
			_, err := render("--values=testdata/values.yaml", "--set="+values)
			wantError(t, err, want)
		})
	}
}

func TestInvalidSettingOrPolicyCreatesNoServer(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ value, want string }{
		"setting": {"config.history.max_size=1", "history.max_size"},
		"policy":  {"policy.roles[0].rules[0].actions={write}", "unknown action"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRelease(t, "--values=testdata/values.yaml")
			wantError(t, r.tryUpgrade(test.value), test.want)
			if objects := r.kubectl("get", "statefulsets,services,pvc", "--output=name"); objects != "" {
				t.Errorf("the failed install created %s", objects)
			}
		})
	}
}

// Argo CD renders a chart at every sync, and would keep replacing a generated secret.
func TestRenderingIsDeterministic(t *testing.T) {
	_, err := run("", "helm", append([]string{"lint", "--strict", chart}, eksFlags...)...)
	check(t, err)
	install, err := render(eksFlags...)
	check(t, err)
	upgrade, err := render(append([]string{"--is-upgrade"}, eksFlags...)...)
	check(t, err)
	if install != upgrade {
		t.Errorf("an install renders\n%s\nbut an upgrade renders\n%s", install, upgrade)
	}
}

// A rule without ports or sources would allow all of them.
func TestDefaultNetworkPolicyIsClosed(t *testing.T) {
	type policy struct {
		Spec struct {
			Ingress []struct {
				Ports []struct{ Port int }
				From  []any
			}
		}
	}
	for values, want := range map[string][]string{
		"redisProxy.enabled=false": {"[{7480}] from 2", "[{7481}] from 1"},
		"redisProxy.enabled=true":  {"[{7480}] from 2", "[{7481}] from 1", "[{6379}] from 2"},
	} {
		var got []string
		for _, p := range renderAll[policy](t, "network-policy.yaml",
			"--set=image.repository=holdfast,tls.existingSecret=tls,redisProxy.tlsSecret=proxy,"+values) {
			for _, rule := range p.Spec.Ingress {
				got = append(got, fmt.Sprintf("%v from %d", rule.Ports, len(rule.From)))
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: ports and numbers of sources = %q, want %q", values, got, want)
		}
	}
}

// A rolling update deletes a pod even while another is down, so only the server's own wait keeps the quorum.
func TestShippedValuesLetServersWaitForASpareVoter(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob(chart + "/values*.yaml")
	check(t, err)
	if len(files) < 2 {
		t.Fatalf("got the values files %q, want the default and that for EKS", files)
	}
	for _, file := range files {
		out, err := render("--values="+file,
			"--set=image.repository=holdfast,tls.certManager.enabled=false,tls.existingSecret=tls,auth.serviceAccounts.issuer=https://oidc.example.com/id/1")
		check(t, err)
		_, setting, _ := strings.Cut(out, "shutdown_wait: ")
		setting, _, _ = strings.Cut(setting, "\n")
		if wait, err := time.ParseDuration(setting); err != nil || wait < 59*time.Minute {
			t.Errorf("%s: shutdown_wait is %q, want about an hour", file, setting)
		}
	}
}

// The pods are scheduled on machines without a kubelet, so they never start.
func TestEKSValues(t *testing.T) {
	t.Parallel()
	r := newRelease(t, append([]string{"--no-hooks"}, eksFlags...)...)
	var machines, manifests []string
	for i, zone := range "aaaaaaabbcc" {
		machines = append(machines, fmt.Sprintf("%c%d-%s", zone, i, r.namespace))
		manifests = append(manifests, fmt.Sprintf(`{apiVersion: v1, kind: Node,
  metadata: {name: %s, labels: {kubernetes.io/hostname: %[1]s, topology.kubernetes.io/zone: %c, pool: %s}},
  spec: {taints: [{key: simulated, effect: NoSchedule}]}, status: {allocatable: {cpu: 8, memory: 16Gi, pods: 10}}}`, machines[i], zone, r.namespace))
	}
	r.create(manifests...)
	r.createVolumes(7, machines...)
	r.upgrade("replicas=7", "nodeSelector.pool="+r.namespace, "tolerations[0].key=simulated", "config.auth.admins={cert:ops}")
	eventually(t, func() error {
		zones := ""
		for _, machine := range slices.Compact(slices.Sorted(slices.Values(r.podFields(servers, ".spec.nodeName")))) {
			zones += machine[:1]
		}
		if want := "aaabbcc"; zones != want {
			return fmt.Errorf("the servers' machines are in zones %q, want %q", zones, want)
		}
		return nil
	})
	wantError(t, r.tryUpgrade("replicas=3"), "would lose the quorum")
	r.upgrade("replicas=5")

	const healthCheck = `--output=jsonpath={.metadata.annotations.service\.beta\.kubernetes\.io/aws-load-balancer-healthcheck-port}`
	healthPort := r.kubectl("get", "service", "holdfast", healthCheck)
	if got, want := r.kubectl("get", "networkpolicy", "holdfast", "--output=jsonpath={.spec.ingress[0].ports[*].port}"), "7480 "+healthPort; got != want {
		t.Errorf("the load balancer may use the ports %s, want %s", got, want)
	}

	// The nodes must accept a certificate with the identity and names that the chart asks cert-manager for.
	requested := func(field string) string {
		return strings.ReplaceAll(r.kubectl("get", "certificate", "holdfast", "--output=jsonpath={.spec."+field+"[*]}"), " ", ",")
	}
	r.holdfast("cert", "ca", "--ca-dir="+r.path("ca"))
	r.holdfast("cert", "node", strings.TrimPrefix(requested("uris"), "holdfast://node/"), "--host="+requested("dnsNames"),
		"--ca-dir="+r.path("ca"), "--out="+r.path("tls"))
	for _, kind := range []string{"server", "gateway"} {
		config := r.kubectl("get", "configmap", "holdfast", "--output=jsonpath={.data."+kind+`\.yaml}`)
		effective := r.must(run(config, "holdfast", "config", "check", "/dev/stdin", "--print", "--tls-dir="+r.path("tls"),
			"--advertise="+r.host("holdfast-0.holdfast-peers")))
		for _, want := range []string{"cert:ops", ":holdfast-admin", "awskms://arn:", "health_listen: 0.0.0.0:" + healthPort} {
			if !strings.Contains(effective, want) {
				t.Errorf("the %s settings lack %q:\n%s", kind, want, effective)
			}
		}
	}

	// The Redis proxy must mount a certificate of its own, which is valid only for a server.
	secret := r.kubectl("get", "deployment", "holdfast-redis-proxy", "--output=jsonpath={..projected.sources[1].secret.name}")
	issued := r.kubectl("get", "certificate", "holdfast-redis-proxy", "--output=jsonpath={.spec.secretName} {.spec.usages} {.spec.dnsNames[-1]}")
	if want := secret + ` ["digital signature","server auth"] ` + r.host("holdfast-redis-proxy"); issued != want {
		t.Errorf("the proxy's certificate has the Secret, usages and name %s, want %s", issued, want)
	}

	files, err := filepath.Glob("../../../deploy/monitoring/rules/*.yml")
	check(t, err)
	want := 0
	for _, file := range files {
		rules, err := os.ReadFile(file)
		check(t, err)
		want += strings.Count(string(rules), "- alert:")
	}
	if got := len(strings.Fields(r.kubectl("get", "prometheusrule", "holdfast", "--output=jsonpath={..alert}"))); got != want || got == 0 {
		t.Errorf("the PrometheusRule has %d alerts, want %d", got, want)
	}
}
