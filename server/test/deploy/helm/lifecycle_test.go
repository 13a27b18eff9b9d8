package helm

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	api "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

type lifecycle struct {
	*release
	admin    client
	appToken string
}

// One client holds a lock throughout and keeps acquiring another, while Kubernetes replaces the nodes.
func TestLocksSurviveOperations(t *testing.T) {
	t.Parallel()
	l := lifecycle{release: newRunnableRelease(t)}
	l.upgrade()
	l.admin = l.client("holdfast", l.token(l.namespace, "holdfast-admin", "holdfast"))
	l.appToken = l.token("default", "default", "holdfast")
	clusterID := l.awaitMembers(l.admin, 3, 0).GetCluster().GetClusterId()
	holder := l.client("holdfast", l.appToken, holdfast.WithTTL(timeout))
	rival := l.client("holdfast", l.appToken, holdfast.WithTTL(timeout))
	held, err := holder.Lock("held").Acquire(t.Context())
	check(t, err)
	stopLoad := startLoad(t, holder)
	defer stopLoad()

	token := held.Token()
	for _, step := range []struct {
		name string
		run  func()
	}{
		{"authentication", l.authenticate},
		{"rolling restart", l.restart},
		{"upgrade while a server is down", l.upgradeWithoutSpare},
		{"larger volumes", l.growVolumes},
		{"3 to 5 to 3 servers", l.scale},
		{"wiped first volume", l.wipeFirstVolume},
		{"all pods deleted", l.deleteAllPods},
		{"retained volumes and gateway", l.addRemovedServersAndGateway},
		{"metrics", l.scrape},
		{"certificate renewal", l.renewCertificate},
	} {
		start := time.Now()
		step.run()
		check(t, held.Check())
		if _, ok, err := rival.Lock("held").TryAcquire(t.Context()); ok || err != nil {
			t.Fatalf("%s: TryAcquire of the held lock = %t, %v; want false", step.name, ok, err)
		}
		token, err = nextToken(t.Context(), rival, "step", token)
		check(t, err)
		t.Logf("%s: %s, token %d", step.name, time.Since(start).Round(time.Second), token)
	}
	if got := l.awaitMembers(l.admin, 5, 1).GetCluster().GetClusterId(); got != clusterID {
		t.Errorf("cluster ID = %s, want %s", got, clusterID)
	}
	check(t, held.Release(t.Context()))
}

// startLoad acquires a lock ten times per second. No call may fail, and tokens must rise.
func startLoad(t *testing.T, client client) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		var token int64
		var err error
		for ; err == nil; time.Sleep(100 * time.Millisecond) {
			start := time.Now()
			token, err = nextToken(ctx, client, "load", token)
			if elapsed := time.Since(start); elapsed > 2*time.Second {
				t.Logf("the client waited for %s", elapsed.Round(time.Second))
			}
		}
		if ctx.Err() == nil {
			t.Errorf("load: %v", err)
		}
	})
	return func() { cancel(); wg.Wait() }
}

func (l *lifecycle) authenticate() {
	_, err := l.client("holdfast", l.token("default", "default", "other")).Lock("a").Acquire(l.t.Context())
	if !errors.Is(err, holdfast.ErrUnauthenticated) {
		l.t.Errorf("token for another audience: got %v, want ErrUnauthenticated", err)
	}
	_, err = l.client("holdfast", l.token(l.namespace, "default", "holdfast")).Lock("a").Acquire(l.t.Context())
	if !errors.Is(err, holdfast.ErrPermissionDenied) {
		l.t.Errorf("token for an account without a role: got %v, want ErrPermissionDenied", err)
	}

	check(l.t, os.WriteFile(l.path("token"), []byte(l.token(l.namespace, "holdfast-admin", "holdfast")), 0o600))
	status := l.holdfast("cluster", "status", "--endpoints=https://"+l.host("holdfast-0.holdfast-peers")+":7480",
		"--cacert="+l.path("tls/ca.crt"), "--auth-token-file="+l.path("token"))
	if !strings.Contains(status, "zone-a") {
		l.t.Errorf("the status lacks the machine's zone, zone-a:\n%s", status)
	}
}

func (l *lifecycle) restart() {
	before := l.podFields(servers, ".status.podIP")
	l.upgrade("config.history.max_age=24h")
	l.awaitMembers(l.admin, 3, 0)
	for _, address := range l.podFields(servers, ".status.podIP") {
		if slices.Contains(before, address) {
			l.t.Fatalf("a changed setting did not replace the pod at %s", address)
		}
	}
}

// upgradeWithoutSpare keeps the first server from starting. The rolling update begins with the last.
func (l *lifecycle) upgradeWithoutSpare() {
	l.kubectl("set", "image", "pod/holdfast-0", "holdfast=localhost/missing:1")
	l.kubectl("wait", "pod/holdfast-0", "--for=condition=Ready=false", "--timeout="+timeout.String())
	hasty := *l.release
	hasty.flags = append(slices.Clone(l.flags), "--no-hooks", "--wait=hookOnly")
	hasty.upgrade("config.history.max_age=48h")
	l.awaitOutput("waiting for a spare voter", "logs", "holdfast-2")
	l.kubectl("wait", "pod/holdfast-1", "--for=condition=Ready", "--timeout=0")
	_, err := nextToken(l.t.Context(), l.client("holdfast", l.appToken), "without-spare", 0)
	check(l.t, err)
	if log := l.kubectl("logs", "holdfast-2"); strings.Contains(log, "node shutting down") {
		l.t.Fatalf("holdfast-2 stopped while holdfast-0 was down:\n%s", log)
	}
	l.kubectl("delete", "pod", "holdfast-0")
	l.upgrade("config.history.max_age=48h")
	l.awaitMembers(l.admin, 3, 0)
}

// growVolumes runs the commands that the chart prints. The cluster has no driver that expands volumes.
func (l *lifecycle) growVolumes() {
	before := l.podFields(servers, containerID)
	wantError(l.t, l.tryUpgrade("persistence.size=10Gi"), "cannot shrink")
	wantError(l.t, l.tryUpgrade("persistence.storageClass=other"), "replace the volumes one at a time")
	err := l.tryUpgrade("persistence.size=40Gi")
	wantError(l.t, err, "repeat the upgrade")
	commands := regexp.MustCompile(`(?m)^  kubectl .*`).FindAllString(err.Error(), -1)
	if len(commands) != 2 {
		l.t.Fatalf("got %v, want two commands", err)
	}
	grow, orphan := commands[0], commands[1]

	l.must(run("", "sh", "-c", orphan)) // out of order
	l.upgrade("persistence.size=40Gi")
	if notes := l.helm("get", "notes", "holdfast"); !strings.Contains(notes, grow) {
		l.t.Fatalf("the notes do not say how to grow the claims:\n%s", notes)
	}
	for range 2 {
		l.must(run("", "sh", "-c", grow))
	}
	if got := l.kubectl("get", "pvc,statefulset", "--output=jsonpath={..requests.storage}"); got != "1Gi 40Gi 40Gi 40Gi 40Gi" {
		l.t.Fatalf("the backup claim, the three data claims and the template request %s, want 40Gi for all but the first", got)
	}
	if after := l.podFields(servers, containerID); !slices.Equal(after, before) {
		l.t.Fatalf("growing the volumes restarted servers: containers are %v, want %v", after, before)
	}
}

const containerID = ".status.containerStatuses[0].containerID"

// scale also removes the two stopped members, as the leader would after 15 minutes.
func (l *lifecycle) scale() {
	before := l.podFields(servers, containerID)
	l.upgrade("replicas=5")
	l.awaitMembers(l.admin, 5, 0)
	l.upgrade("replicas=3")
	for _, member := range l.awaitMembers(l.admin, 3, 2).GetMembers() {
		if isLearner(member) {
			_, err := callCluster(l.release, l.admin, api.ClusterServiceClient.RemoveMember, &v1.RemoveMemberRequest{NodeId: member.GetNodeId()})
			check(l.t, err)
		}
	}
	if after := l.podFields(servers, containerID)[:3]; !slices.Equal(after, before) {
		l.t.Fatalf("scaling restarted servers: containers are %v, want %v", after, before)
	}
}

// wipeFirstVolume evicts the pod, to check that the disruption budget then protects the others.
func (l *lifecycle) wipeFirstVolume() {
	evict := func(pod string) error {
		_, err := run(fmt.Sprintf(`{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": %q}}`, pod),
			"kubectl", "create", "--filename=-", "--raw", "/api/v1/namespaces/"+l.namespace+"/pods/"+pod+"/eviction")
		return err
	}
	members := l.awaitMembers(l.admin, 3, 0).GetMembers()
	old := members[slices.IndexFunc(members, func(m *v1.Member) bool { return strings.HasPrefix(m.GetNodeId(), "holdfast-0-") })]
	l.kubectl("delete", "pvc", "data-holdfast-0", "--wait=false")
	eventually(l.t, func() error { return evict("holdfast-0") })
	wantError(l.t, evict("holdfast-1"), "disruption budget")
	eventually(l.t, func() error {
		if slices.ContainsFunc(l.awaitMembers(l.admin, 3, 0).GetMembers(), func(m *v1.Member) bool { return m.GetNodeId() == old.GetNodeId() }) {
			return fmt.Errorf("%s is still a member", old.GetNodeId())
		}
		return nil
	})
}

func (l *lifecycle) deleteAllPods() {
	l.kubectl("delete", "pods", servers)
	l.awaitReadyServers(3)
	l.awaitMembers(l.admin, 3, 0)
}

func (l *lifecycle) addRemovedServersAndGateway() {
	l.upgrade("replicas=5", "gateways.enabled=true")
	l.awaitMembers(l.admin, 5, 1)
	if log := l.kubectl("logs", "holdfast-4"); !strings.Contains(log, "rejoining as a new member") {
		l.t.Errorf("holdfast-4 did not find a removed member on its volume:\n%s", log)
	}
	client := l.client("holdfast-gateway", l.appToken, holdfast.WithLeaderFollowing(false), holdfast.WithTTL(timeout))
	held, err := client.Lock("through-gateway").Acquire(l.t.Context())
	check(l.t, err)
	l.kubectl("delete", "pods", "--selector=app.kubernetes.io/component=gateway")
	_, err = nextToken(l.t.Context(), client, "step", held.Token())
	check(l.t, err)
	check(l.t, held.Release(l.t.Context()))
}

// monitorTLS returns the settings that the ServiceMonitor gives Prometheus.
func (l *lifecycle) monitorTLS() *tls.Config {
	certificate, err := tls.LoadX509KeyPair(l.path("prometheus/tls.crt"), l.path("prometheus/tls.key"))
	check(l.t, err)
	ca, err := os.ReadFile(l.path("tls/ca.crt"))
	check(l.t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	name := l.kubectl("get", "servicemonitor", "holdfast", "--output=jsonpath={.spec.endpoints[0].tlsConfig.serverName}")
	return &tls.Config{ServerName: name, RootCAs: roots, Certificates: []tls.Certificate{certificate}}
}

func (l *lifecycle) scrape() {
	selector := l.kubectl("get", "servicemonitor", "holdfast", "--template={{range $k, $v := .spec.selector.matchLabels}},{{$k}}={{$v}}{{end}}")[1:]
	targets := strings.Fields(l.kubectl("get", "endpointslices", "--selector="+selector, "--output=jsonpath={..addresses[0]}"))
	if len(targets) != 6 {
		l.t.Fatalf("the ServiceMonitor selects %v, want five servers and a gateway", targets)
	}
	client := http.Client{Transport: &http.Transport{TLSClientConfig: l.monitorTLS()}}
	for _, target := range targets {
		response, err := client.Get("https://" + net.JoinHostPort(target, "7482") + "/metrics")
		check(l.t, err)
		response.Body.Close()
		if response.StatusCode != http.StatusOK {
			l.t.Errorf("metrics of %s: got %s, want 200", target, response.Status)
		}
	}
}

func (l *lifecycle) renewCertificate() {
	l.holdfast("cert", "renew", l.path("tls"), "--ca-dir="+l.path("ca"))
	renewed, err := tls.LoadX509KeyPair(l.path("tls/tls.crt"), l.path("tls/tls.key"))
	check(l.t, err)
	secret := l.kubectl("create", "secret", "generic", "holdfast-tls", "--from-file="+l.path("tls"), "--dry-run=client", "--output=yaml")
	l.must(run(secret, "kubectl", "replace", "--filename=-"))
	l.kubectl("annotate", "pod", "holdfast-0", "renewed=true") // or the kubelet would take a minute
	config := l.monitorTLS()
	eventually(l.t, func() error {
		conn, err := tls.Dial("tcp", l.host("holdfast-0.holdfast-peers")+":7480", config)
		if err != nil {
			return err
		}
		defer conn.Close()
		if got := conn.ConnectionState().PeerCertificates[0]; !got.Equal(renewed.Leaf) {
			return fmt.Errorf("serial number = %s, want %s", got.SerialNumber, renewed.Leaf.SerialNumber)
		}
		return nil
	})
}
