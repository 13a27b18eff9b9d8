package cost

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/test/testbinary"
)

var binary string

func TestMain(m *testing.M) { testbinary.Main(m, &binary) }

const (
	rolePolicy  = "roles: [{name: bench, subjects: ['token:bench'], rules: [{actions: [lock], namespace: default, prefix: bench}]}]\n"
	auditPolicy = rolePolicy + "audit: [{namespace: '*'}]\n"
)

// setup is a cluster configuration. Without a policy, the cluster is open.
type setup struct {
	name, policy string
	encrypted    bool
}

var (
	setups = []setup{
		{name: "open"},
		{name: "secured", policy: rolePolicy},
		{name: "secured+encryption", policy: rolePolicy, encrypted: true},
		{name: "secured+audit", policy: auditPolicy},
	}
	loads = []string{"1x1", "256x1", "4x1024"} // clients x callers per client
)

// BenchmarkThroughput prints the median throughput of each setup and load, and its ratio to that of
// the open cluster. Each iteration measures all setups, in the opposite order to the previous one.
func BenchmarkThroughput(b *testing.B) {
	rates, order := map[[2]string][]float64{}, slices.Clone(setups)
	for b.Loop() {
		for _, s := range order {
			for load, rate := range s.measure(b) {
				key := [2]string{load, s.name}
				rates[key] = append(rates[key], rate)
			}
		}
		slices.Reverse(order)
	}
	for _, load := range loads {
		open := median(rates[[2]string{load, "open"}])
		for _, s := range setups {
			rounds := rates[[2]string{load, s.name}]
			fmt.Printf("%-7s %-19s %7.0f ops/s  ratio %.2f  rounds %.0f\n", load, s.name, median(rounds), median(rounds)/open, rounds)
		}
	}
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }

// start starts three nodes in dir, and returns the environment for a client that may lock "bench".
func (s setup) start(b *testing.B, dir string) (*devcluster.Cluster, []string) {
	config := devcluster.Config{Binary: binary, Dir: dir, Nodes: 3, Secure: s.policy != "", Env: []string{}}
	if s.encrypted {
		key := filepath.Join(dir, "encryption.key")
		run(b, nil, "encryption", "keygen", key)
		config.ServerArgs = []string{"--encryption-key", key}
	}
	cluster, err := devcluster.New(config)
	check(b, err)
	check(b, cluster.Start(b.Context()))
	b.Cleanup(func() { cluster.Stop(b.Context()) })

	env := []string{"HOLDFAST_ENDPOINTS=" + strings.Join(cluster.Endpoints(), ",")}
	if config.Secure {
		env = append(env, "HOLDFAST_CACERT="+cluster.Credentials.CAFile)
		admin := append(slices.Clone(env), "HOLDFAST_AUTH_TOKEN="+cluster.Credentials.AdminToken)
		policy := filepath.Join(dir, "policy.yaml")
		check(b, os.WriteFile(policy, []byte(s.policy), 0o600))
		run(b, admin, "policy", "apply", "-f", policy)
		env = append(env, "HOLDFAST_AUTH_TOKEN="+run(b, admin, "auth", "token", "create", "bench"))
	}
	return cluster, env
}

// measure starts three nodes and returns the operations per second under each load.
func (s setup) measure(b *testing.B) map[string]float64 {
	dir := b.TempDir()
	defer os.RemoveAll(dir) // audit files are large
	cluster, env := s.start(b, dir)
	defer cluster.Stop(b.Context())
	rates := map[string]float64{}
	for _, load := range loads {
		clients, callers, _ := strings.Cut(load, "x")
		out := run(b, env, "bench", "--prefix", "bench/run", "--clients", clients, "--outstanding", callers,
			"--duration", "3s", "--output", "json")
		var report struct {
			Rate       float64 `json:"operations_per_second"`
			FirstError string  `json:"first_error"`
		}
		check(b, json.Unmarshal([]byte(out), &report))
		if report.FirstError != "" {
			b.Fatalf("%s, %s: %s", s.name, load, report.FirstError)
		}
		rates[load] = report.Rate
	}
	return rates
}

// run runs the CLI with only the given environment, and returns its standard output.
func run(b *testing.B, env []string, args ...string) string {
	var stderr strings.Builder
	cmd := exec.CommandContext(b.Context(), binary, args...)
	cmd.Env, cmd.Stderr = append([]string{}, env...), &stderr
	out, err := cmd.Output()
	if err != nil {
		b.Fatalf("holdfast %s: %v\n%s", strings.Join(args, " "), err, &stderr)
	}
	return strings.TrimSpace(string(out))
}

func check(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}
