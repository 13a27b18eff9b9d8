package aws

import (
	"bytes"
	"cmp"
	"context"
	"encoding/xml"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/dev/ports"
	"github.com/holdfast-dev/holdfast/server/internal/poll"
	"github.com/holdfast-dev/holdfast/server/test/testbinary"
)

const region = "us-east-1"

var binary string

func TestMain(m *testing.M) { testbinary.Main(m, &binary) }

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

var eventually = poll.Poller{Interval: time.Second, Timeout: 5 * time.Minute}.Until

func wantText(t *testing.T, got, want string) {
	t.Helper()
	if !strings.Contains(strings.Join(strings.Fields(got), " "), want) {
		t.Fatalf("got %s\nwant it to contain %q", got, want)
	}
}

// account is moto behind a proxy, and a working directory for commands that use it.
type account struct {
	t              *testing.T
	repo, dir, url string
	fleet          atomic.Pointer[fleet] // nil until instances run
	nodeActions    sync.Map              // the set of IAM actions that instances have used
}

func newAccount(t *testing.T) *account {
	repo, err := filepath.Abs("../../../..")
	noError(t, err)
	a, address := &account{t: t, repo: repo, dir: t.TempDir()}, ports.For(t)
	host, port, _ := net.SplitHostPort(address)
	moto := a.command(t.Context(), a.venv("bin/moto_server"), "-H", host, "-p", port)
	if err := moto.Start(); err != nil {
		t.Fatalf("%v; run make aws-test to install moto", err)
	}
	t.Cleanup(func() { _ = moto.Wait() })
	eventually(t, "moto responds", func() bool { return isOK("http://" + address + "/moto-api/") })

	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	proxy.Transport = &http.Transport{DisableKeepAlives: true}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // a short body fails in the proxy
		r.Body = io.NopCloser(bytes.NewReader(body))
		var form url.Values
		if strings.Contains(r.Header.Get("Content-Type"), "urlencoded") {
			form, _ = url.ParseQuery(string(body))
		}
		a.recordNodeAction(r, form)
		if f := a.fleet.Load(); f == nil || !f.intercept(w, form) {
			proxy.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)
	a.url = server.URL
	return a
}

var nodeCredential = regexp.MustCompile(`Credential=node/\d+/[^/]+/([^/]+)/`)

func (a *account) recordNodeAction(r *http.Request, form url.Values) {
	match := nodeCredential.FindStringSubmatch(r.Header.Get("Authorization"))
	if match == nil {
		return
	}
	service := strings.Replace(match[1], "monitoring", "cloudwatch", 1)
	_, action, _ := strings.Cut(r.Header.Get("X-Amz-Target"), ".")
	if r.URL.Query().Has("list-type") {
		action = "ListBucket"
	} else if service == "s3" {
		action = map[string]string{"GET": "Get", "HEAD": "Get", "PUT": "Put", "POST": "Put", "DELETE": "Delete"}[r.Method] + "Object"
	}
	a.nodeActions.Store(service+":"+cmp.Or(action, form.Get("Action")), true)
}

func isOK(url string) bool {
	response, err := (&http.Client{Timeout: 10 * time.Second}).Get(url)
	return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
}

func (a *account) venv(path string) string { return filepath.Join(a.repo, ".cache/aws-venv", path) }

func (a *account) credentials(user string) []string {
	return []string{"AWS_ACCESS_KEY_ID=" + user, "AWS_SECRET_ACCESS_KEY=test", "AWS_ENDPOINT_URL=" + a.url, "AWS_EC2_METADATA_DISABLED=true"}
}

// command inherits only PATH, so that it cannot find a real account.
func (a *account) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir, cmd.SysProcAttr = a.dir, &syscall.SysProcAttr{}
	devcluster.DieWithParent(cmd.SysProcAttr)
	cmd.Env = append(a.credentials("operator"), "AWS_DEFAULT_REGION="+region, "HOME="+a.dir, "TF_CLI_ARGS=-no-color", "TF_INPUT=0",
		"GOGC=400", // OpenTofu and the provider allocate heavily at every start
		"PATH="+a.venv("bin")+":"+filepath.Dir(binary)+":"+os.Getenv("PATH"))
	return cmd
}

// try runs a shell script, and returns its combined output.
func (a *account) try(script string) (string, error) {
	out, err := a.command(a.t.Context(), "bash", "-euo", "pipefail", "-c", script).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (a *account) run(script string) string {
	a.t.Helper()
	out, err := a.try(script)
	if err != nil {
		a.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return out
}

func (a *account) wantFailure(script string, messages ...string) {
	a.t.Helper()
	out, err := a.try(script)
	if err == nil {
		a.t.Fatalf("%s succeeded:\n%s", script, out)
	}
	for _, message := range messages {
		wantText(a.t, out, message)
	}
}

func (a *account) write(path, content string) {
	path = filepath.Join(a.dir, path)
	noError(a.t, os.MkdirAll(filepath.Dir(path), 0o755))
	noError(a.t, os.WriteFile(path, []byte(content), 0o644))
}

// query calls an API that uses the query protocol, which is much faster than starting the AWS CLI.
func (a *account) query(service, action string, result any) {
	a.t.Helper()
	request, err := http.NewRequestWithContext(a.t.Context(), http.MethodPost, a.url, strings.NewReader("Action="+action))
	noError(a.t, err)
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	request.Header.Set("Authorization", fmt.Sprintf("AWS4-HMAC-SHA256 Credential=operator/20270101/%s/%s/aws4_request", region, service))
	response, err := http.DefaultClient.Do(request)
	noError(a.t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		a.t.Fatalf("%s: %s, %v\n%s", action, response.Status, err, body)
	}
	noError(a.t, xml.Unmarshal(body, result))
}
