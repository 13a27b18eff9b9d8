package monitoring

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/dev/ports"
)

// stack is Prometheus and Alertmanager with the shipped configuration. Only addresses, paths, and the
// scrape and evaluation intervals are changed.
type stack struct {
	prometheus, alertmanager string // addresses
	pagerDuty, slack         receiver
}

func startStack(t *testing.T, c cluster) *stack {
	s, dir := &stack{prometheus: ports.For(t), alertmanager: ports.For(t)}, t.TempDir()
	writeFile(t, dir, "pagerduty-routing-key", "example-key\n")
	writeFile(t, dir, "slack-webhook-url", s.slack.start(t)+"\n")
	config := adapt(t, dir, "alertmanager.yml", map[string]string{
		"https://events.pagerduty.com": s.pagerDuty.start(t), "/etc/alertmanager": dir,
	})
	startDaemon(t, program(t, "prometheus-alertmanager", "alertmanager"), s.alertmanager,
		"--config.file="+config, "--storage.path="+t.TempDir(), "--cluster.listen-address=")

	c.cli(t, "cert", "client", "prometheus", "--ca-dir", c.Credentials.CADir, "--out", filepath.Join(dir, "holdfast-tls"))
	check(t, os.CopyFS(filepath.Join(dir, "rules"), os.DirFS(deployDir+"rules")))
	changes := map[string]string{"127.0.0.1:9093": s.alertmanager, "_interval: 10s": "_interval: 2s", "10.0.0.4:7482": c.proxy.admin}
	for i, n := range c.Nodes {
		changes[fmt.Sprintf("10.0.0.%d:7482", i+1)] = strings.TrimPrefix(n.AdminURL, "https://")
	}
	startDaemon(t, program(t, "prometheus"), s.prometheus,
		"--config.file="+adapt(t, dir, "prometheus.yml", changes), "--storage.tsdb.path="+t.TempDir())
	return s
}

// adapt copies an example to dir. Every replacement must apply, so that no traffic leaves loopback.
func adapt(t *testing.T, dir, name string, replacements map[string]string) string {
	text := readFile(t, deployDir+name)
	for from, to := range replacements {
		if !strings.Contains(text, from) {
			t.Fatalf("%s does not contain %q", name, from)
		}
		text = strings.ReplaceAll(text, from, to)
	}
	return writeFile(t, dir, name, text)
}

// startDaemon runs Prometheus or Alertmanager until the test ends.
func startDaemon(t *testing.T, path, address string, args ...string) {
	startServer(t, "http://"+address+"/-/ready", path, append(args, "--web.listen-address="+address, "--log.level=warn")...)
}

// startServer runs a program until the test ends, and waits until readyURL responds.
func startServer(t *testing.T, readyURL, path string, args ...string) {
	cmd := exec.CommandContext(t.Context(), path, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{}
	devcluster.DieWithParent(cmd.SysProcAttr)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		runtime.LockOSThread() // see DieWithParent
		defer runtime.UnlockOSThread()
		out, err := cmd.CombinedOutput()
		t.Logf("%s: %v\n%s", path, err, out)
	})
	eventually(t, func() error {
		_, err := get(http.DefaultClient, readyURL)
		return err
	})
}

func get(client *http.Client, target string) ([]byte, error) {
	resp, err := client.Get(target)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s: %s", target, resp.Status, body)
	}
	return body, err
}

// api calls the Prometheus API, and decodes the result into data.
func (s *stack) api(t *testing.T, path string, data any) {
	t.Helper()
	body, err := get(http.DefaultClient, "http://"+s.prometheus+"/api/v1/"+path)
	check(t, err)
	check(t, json.Unmarshal(body, &struct{ Data any }{data}))
}

type sample struct {
	Metric map[string]string
	Value  [2]any // the time, and the value as a string
}

// query evaluates an expression, and drops the samples that a panel could not draw.
func (s *stack) query(t *testing.T, expr string) []sample {
	t.Helper()
	var data struct{ Result []sample }
	s.api(t, "query?query="+url.QueryEscape(expr), &data)
	return slices.DeleteFunc(data.Result, func(s sample) bool { return slices.Contains([]any{"NaN", "+Inf", "-Inf"}, s.Value[1]) })
}

// waitForData waits until each expression has returned a sample.
func (s *stack) waitForData(t *testing.T, exprs ...string) {
	t.Helper()
	if len(exprs) == 0 {
		t.Fatal("there are no queries")
	}
	eventually(t, func() error {
		exprs = slices.DeleteFunc(exprs, func(expr string) bool { return len(s.query(t, expr)) > 0 })
		if len(exprs) > 0 {
			return errors.New("no data for:\n" + strings.Join(exprs, "\n"))
		}
		return nil
	})
}

// receiver stands in for PagerDuty or Slack.
type receiver struct {
	mu     sync.Mutex
	bodies []string
}

func (r *receiver) start(t *testing.T) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		body, _ := io.ReadAll(req.Body) // A truncated body fails the test's expectations.
		r.mu.Lock()
		defer r.mu.Unlock()
		r.bodies = append(r.bodies, string(body))
		fmt.Fprint(w, "ok")
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// find returns an error unless one notification contains all parts.
func (r *receiver) find(parts ...string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, body := range r.bodies {
		if !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(body, part) }) {
			return nil
		}
	}
	return fmt.Errorf("no notification contains %q; got %s", parts, r.bodies)
}
