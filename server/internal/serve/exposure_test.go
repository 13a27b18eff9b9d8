package serve

import (
	"io"
	"net/http"
	"strings"
	"testing"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/config"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
)

// launchSingle starts a single-node cluster with a modified configuration.
func launchSingle(t *testing.T, change func(*Config)) *testNode {
	t.Helper()
	n := newTestNodes(t, 1)[0]
	n.Bootstrap, n.BootstrapExpect, n.Join = true, 0, nil
	change(&n.Config)
	launch(n)
	waitForCluster(t, n)
	return n
}

// httpCall is a request whose body, if it is a POST, acquires "job".
type httpCall struct{ method, url, host, contentType string }

func (c httpCall) do(t *testing.T, client *http.Client) (status int, body string) {
	t.Helper()
	var payload io.Reader
	if c.method == http.MethodPost {
		payload = strings.NewReader(`{"name":"job"}`)
	}
	request, err := http.NewRequestWithContext(t.Context(), c.method, c.url, payload)
	if err != nil {
		t.Fatal(err)
	}
	request.Host = c.host
	request.Header.Set("Content-Type", c.contentType)
	response, err := client.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, string(text)
}

// HF-13.2
func TestNonLoopbackListenerRequiresSecurity(t *testing.T) {
	withTLS := config.TLS{Dir: "tls"}
	for _, mode := range []struct {
		Config
		allowed bool
	}{
		{Config{}, false}, {Config{TLS: withTLS}, false}, {Config{Authenticate: true}, false},
		{Config{TLS: withTLS, Authenticate: true}, true}, {Config{Insecure: true}, true},
	} {
		for _, address := range []string{":1", "0.0.0.0:1", "[::]:1", "10.0.0.1:1", "localhost.example:1"} {
			for port := range 3 {
				c, addresses := mode.Config, []string{"localhost:1", "127.0.0.2:1", "[::1]:1"}
				addresses[port] = address
				c.ClientAddr, c.PeerAddr, c.AdminAddr = addresses[0], addresses[1], addresses[2]
				c.Dir, c.AdvertiseClient, c.AdvertisePeer = "data", "https://localhost:1", "localhost:2"
				if err := c.validate(); (err == nil) != mode.allowed {
					t.Errorf("%v with TLS %t and authentication %t: got %v", addresses, c.TLS.Enabled(), c.Authenticate, err)
				}
			}
		}
	}
}

// HF-13.2
func TestInsecureAndPprofAreOptIn(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		for on, metric := range map[bool]string{false: "\nholdfast_insecure 0", true: "\nholdfast_insecure 1"} {
			s := launchSingle(t, func(c *Config) { c.Insecure, c.Pprof = on, on }).server.Load()
			status, err := holdfastv1connect.NewClusterServiceClient(rpcclient.New(Unpooled, s.ClientURL())).GetStatus(t.Context(), &v1.GetStatusRequest{})
			if err != nil || status.GetInsecure() != on {
				t.Errorf("insecure = %t: got status %v, %v", on, status, err)
			}
			if _, body := (httpCall{url: s.AdminURL() + "/metrics"}).do(t, Unpooled); !strings.Contains(body, metric) {
				t.Errorf("the metrics lack %q", metric)
			}
			if code, _ := (httpCall{url: s.AdminURL() + "/debug/pprof/cmdline"}).do(t, Unpooled); (code == http.StatusOK) != on {
				t.Errorf("pprof = %t: got status %d", on, code)
			}
		}
	})
}

// HF-13.3
func TestWebPagesCannotUseOpenNode(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		n := launchSingle(t, func(c *Config) { c.AllowHosts, c.AdvertiseClient = []string{"Locks.example"}, "http://n1.example:1" })
		acquire, metrics := "http://"+n.ClientAddr+holdfastv1connect.LockServiceAcquireProcedure, "http://"+n.AdminAddr+"/metrics"
		for _, host := range []string{"evil.example:7480", "localhost.evil.example", "127.0.0.1.evil.example", "a.locks.example"} {
			for _, call := range []httpCall{{http.MethodPost, acquire, host, "application/json"}, {url: metrics, host: host}} {
				if code, body := call.do(t, Unpooled); code != http.StatusForbidden || !strings.Contains(body, "--allow-host") {
					t.Errorf("%v: got %d %.100s", call, code, body)
				}
			}
		}
		for _, host := range []string{"localhost", "LOCALHOST.:80", "[::1]:7480", "10.0.0.1", "locks.example:443", "n1.example"} {
			if code, _ := (httpCall{url: metrics, host: host}).do(t, Unpooled); code != http.StatusOK {
				t.Errorf("host %s: got status %d", host, code)
			}
		}
		// A browser sends these types to another site without a CORS preflight.
		for _, simple := range []string{"", "text/plain", "text/plain; application/json", "application/x-www-form-urlencoded", "multipart/form-data"} {
			if code, _ := (httpCall{http.MethodPost, acquire, "", simple}).do(t, Unpooled); code != http.StatusUnsupportedMediaType {
				t.Errorf("content type %q: got status %d", simple, code)
			}
		}
		n.wantOutcome(v1.Outcome_OUTCOME_GRANTED)
	})
}
