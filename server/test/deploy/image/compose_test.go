package image

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/holdfast-dev/holdfast/server/test/deploy/sandbox"
)

// service is a service in the output of `docker-compose config`.
type service struct {
	Image       string
	Profiles    []string
	Command     []string
	Environment map[string]string
	ReadOnly    bool     `json:"read_only"`
	CapDrop     []string `json:"cap_drop"`
	SecurityOpt []string `json:"security_opt"`
	Healthcheck struct{ Test []string }
	Ports       []struct {
		HostIP    string `json:"host_ip"`
		Target    int
		Published string
	}
	Volumes []struct {
		Type, Source, Target string
		ReadOnly             bool `json:"read_only"`
	}
}

func loadServices(t *testing.T) map[string]service {
	t.Helper()
	var config struct{ Services map[string]service }
	out := host.Run(t, "docker-compose", "-f", sandbox.Repository(t, "server/deploy/compose/compose.yaml"),
		"--profile=*", "config", "--format=json")
	if err := json.Unmarshal([]byte(out), &config); err != nil {
		t.Fatal(err)
	}
	return config.Services
}

// stack runs the services under runc. They share a network, in which each name resolves to another
// loopback address.
type stack struct {
	services map[string]service
	image    image
	network  sandbox.Network
	dir      string // the hosts file and the named volumes
}

func newStack(t *testing.T) *stack {
	t.Helper()
	s := &stack{services: loadServices(t), network: sandbox.NewNetwork(t), dir: t.TempDir()}
	s.image = build(t, s.services["n1"].Image, runtime.GOARCH)
	var hosts []byte
	for i, name := range slices.Sorted(maps.Keys(s.services)) {
		hosts = fmt.Appendf(hosts, "127.0.1.%d %s\n", i+1, name)
	}
	if err := os.WriteFile(s.dir+"/hosts", hosts, 0o644); err != nil {
		t.Fatal(err)
	}
	return s
}

// start starts a service from an image, without capabilities.
func (s *stack) start(t *testing.T, name string, img image, mounts ...sandbox.Mount) *sandbox.Container {
	t.Helper()
	svc := s.services[name]
	spec := sandbox.Spec{
		Root: img.root, ReadOnly: svc.ReadOnly, Network: s.network,
		Args: slices.Concat(img.Config.Entrypoint, svc.Command), Env: slices.Clone(img.Config.Env),
		NoNewPrivileges: slices.Contains(svc.SecurityOpt, "no-new-privileges:true"),
		Mounts:          append(mounts, sandbox.Bind(s.dir+"/hosts", "/etc/hosts", true)),
	}
	if _, err := fmt.Sscanf(img.Config.User, "%d:%d", &spec.UID, &spec.GID); err != nil {
		t.Fatal(err)
	}
	for key, value := range svc.Environment {
		spec.Env = append(spec.Env, key+"="+value)
	}
	for _, v := range svc.Volumes {
		if v.Type == "volume" {
			// As in Docker, a new volume is a copy of the image's directory.
			v.Source = filepath.Join(s.dir, v.Source)
			if _, err := os.Stat(v.Source); err != nil {
				host.Run(t, "cp", "-a", img.root+v.Target, v.Source)
			}
		}
		spec.Mounts = append(spec.Mounts, sandbox.Bind(v.Source, v.Target, v.ReadOnly))
	}
	return sandbox.Start(t, spec)
}

// startPrometheus substitutes this machine's Prometheus for the public image.
func (s *stack) startPrometheus(t *testing.T) {
	t.Helper()
	program, err := exec.LookPath("prometheus")
	if err != nil {
		t.Fatal(err)
	}
	img := image{root: t.TempDir()}
	img.Config.User, img.Config.Entrypoint = "65534:65534", []string{"/program"}
	sandbox.In(img.root).Script(t, "chmod 755 .; install -d -o 65534 prometheus; ln -s usr/lib usr/lib64 .")
	s.start(t, "prometheus", img, sandbox.Bind("/usr", "/usr", true), sandbox.Bind(program, "/program", true))
}

// readMounted decodes the YAML or JSON file that a service sees at path.
func (s service) readMounted(t *testing.T, path string, into any) {
	t.Helper()
	for _, v := range s.Volumes {
		if rest, ok := strings.CutPrefix(path, v.Target); ok {
			if err := yaml.Unmarshal([]byte(host.Run(t, "cat", v.Source+rest)), into); err != nil {
				t.Fatal(err)
			}
			return
		}
	}
	t.Fatalf("%s is not mounted", path)
}

func TestComposeCluster(t *testing.T) {
	s := newStack(t)
	nodes := map[string]*sandbox.Container{}
	cli := func(name string) sandbox.Shell { return nodes[name].With("holdfast") }
	healthCheck := s.services["n1"].Healthcheck.Test[1:]
	up := func(names ...string) {
		for _, name := range names {
			nodes[name] = s.start(t, name, s.image)
		}
		for _, node := range nodes {
			node.Await(t, "", healthCheck...)
		}
	}
	up("n1", "n2", "n3")
	cli("n1").Expect(t, "holdfast "+sandbox.Version(t), "lock", "demo", "--timeout=2m", "--", "holdfast", "version")
	first := sandbox.Acquire(t, cli("n1"), "job")
	for name := range nodes {
		svc := s.services[name]
		if !slices.Equal(svc.CapDrop, []string{"ALL"}) {
			t.Errorf("%s drops the capabilities %q, want ALL", name, svc.CapDrop)
		}
		cli(name).Refuse(t, "read-only file system", "cert", "ca", "--ca-dir=/tmp/ca")
		port := svc.Ports[0].Published
		sandbox.ExpectHeld(t, cli("n1").With("--endpoints=http://"+name+":"+port), "job")
		s.network.Curl().Expect(t, "./assets/", "http://127.0.0.1:"+port+"/ui/")
		s.network.Curl().Refuse(t, "returned error: 4", "--header", "Host: rebound.example", "http://127.0.0.1:"+port+"/ui/")
	}

	t.Run("Prometheus scrapes the nodes and evaluates the rules", func(t *testing.T) {
		s.startPrometheus(t)
		query := s.network.Curl().With("http://127.0.0.1:"+s.services["prometheus"].Ports[0].Published+"/api/v1/query", "--data-urlencode")
		query.Await(t, `"3"]`, `query=sum(holdfast_ready{job="holdfast",cluster="compose"})`)
		query.Await(t, `"0"]`, `query=cluster:holdfast_down:bool{cluster="compose"}`)
	})

	t.Log("the lock survives the loss of a container and its volume")
	_ = nodes["n1"].Stop(t, "KILL") // reports the signal
	host.Run(t, "rm", "-r", filepath.Join(s.dir, s.services["n1"].Volumes[0].Source))
	sandbox.ExpectHeld(t, cli("n2"), "job")
	for _, name := range []string{"n2", "n3"} {
		if err := nodes[name].Stop(t, "TERM"); err != nil {
			t.Fatalf("%s did not stop gracefully: %v", name, err)
		}
	}

	t.Log("the empty node waits for the others instead of forming a cluster")
	nodes["n1"] = s.start(t, "n1", s.image)
	s.network.Curl().Await(t, "", "http://127.0.0.1:7482/healthz")
	nodes["n1"].Refuse(t, "exit status 69", healthCheck...)
	up("n2", "n3")
	sandbox.ExpectHeld(t, cli("n1"), "job")
	cli("n1").Run(t, "release", first.Ref, "--timeout=2m")
	if second := sandbox.Acquire(t, cli("n3"), "job"); second.Token <= first.Token {
		t.Errorf("got token %d after %d, want a greater one", second.Token, first.Token)
	}
}

// As under Docker, the proxy has its own network, so it cannot reach the addresses that the nodes advertise.
func TestComposeRedisProxy(t *testing.T) {
	s := newStack(t)
	svc := s.services["redis-proxy"]
	if !slices.Equal(svc.Profiles, []string{"redis"}) || !slices.Equal(svc.CapDrop, []string{"ALL"}) || !svc.ReadOnly {
		t.Errorf("got %+v, want the profile redis, no capabilities and a read-only root", svc)
	}
	const nodesIP, proxyIP = "192.0.2.1", "192.0.2.2"
	apart := *s
	apart.network = sandbox.NewNetwork(t)
	s.network.Connect(t, nodesIP, apart.network, proxyIP)
	if err := os.WriteFile(s.dir+"/hosts", []byte(nodesIP+" n1 n2 n3\n"+proxyIP+" redis-proxy\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	proxy := apart.start(t, "redis-proxy", s.image) // Compose starts the services in any order.
	s.start(t, "n3", s.image)
	s.start(t, "n2", s.image)
	cli := s.start(t, "n1", s.image).With("holdfast")
	proxy.Await(t, "", svc.Healthcheck.Test[1:]...)
	s.startPrometheus(t)

	redis := s.network.With("redis-cli", "-e", "-h", proxyIP, "-p", strconv.Itoa(svc.Ports[0].Target))
	redis.Await(t, "PONG", "ping")
	redis.Expect(t, "OK", "set", "demo", "mine", "nx", "px", "3600000")
	sandbox.ExpectHeld(t, cli, "demo")
	cli.Expect(t, "Redis client "+nodesIP, "get", "demo")
	redis.Expect(t, "1", "eval", `if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) end return 0`, "1", "demo", "mine")
	sandbox.Acquire(t, cli, "demo")

	query := s.network.Curl().With("http://127.0.0.1:"+s.services["prometheus"].Ports[0].Published+"/api/v1/query", "--data-urlencode")
	query.Await(t, `"1"]`, `query=holdfast_redis_proxy_commands_total{job!="holdfast",cluster="compose",command="set",result="ok"}`)
	if err := proxy.Stop(t, "TERM"); err != nil {
		t.Errorf("the proxy did not stop gracefully: %v", err)
	}
}

func TestComposePublishesOnLoopbackOnly(t *testing.T) {
	for name, svc := range loadServices(t) {
		for _, p := range svc.Ports {
			if p.HostIP != "127.0.0.1" || p.Published != strconv.Itoa(p.Target) {
				t.Errorf("%s publishes %+v, want the same port on 127.0.0.1", name, p)
			}
		}
	}
}

func TestGrafanaProvisioningMatchesTheStack(t *testing.T) {
	services := loadServices(t)
	grafana := services["grafana"]
	var provisioning struct {
		Datasources [1]struct{ URL string }
		Providers   [1]struct{ Options struct{ Path string } }
	}
	grafana.readMounted(t, "/etc/grafana/provisioning/datasources/holdfast.yml", &provisioning)
	grafana.readMounted(t, "/etc/grafana/provisioning/dashboards/holdfast.yml", &provisioning)
	if got, want := provisioning.Datasources[0].URL, "http://prometheus:"+services["prometheus"].Ports[0].Published; got != want {
		t.Errorf("got data source %s, want %s", got, want)
	}
	for _, path := range []string{
		provisioning.Providers[0].Options.Path + "/locks.json", grafana.Environment["GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH"],
	} {
		var dashboard struct{ UID string }
		grafana.readMounted(t, path, &dashboard)
		if dashboard.UID != "holdfast-locks" {
			t.Errorf("%s has the UID %q, want holdfast-locks", path, dashboard.UID)
		}
	}
}
