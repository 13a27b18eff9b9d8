package rpc

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"connectrpc.com/connect/v2"

	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
)

// minEpochClient adds MinEpochHeader to each request.
type minEpochClient struct {
	client *http.Client
	epoch  string
}

func (c minEpochClient) Do(r *http.Request) (*http.Response, error) {
	r.Header.Set(MinEpochHeader, c.epoch)
	return c.client.Do(r)
}

// HF-11.21. The node is in epoch 1, and panics if a request is executed.
func TestMinEpochHeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		url, httpClient := startServer(t, NewHTTPServer(New(testConfig(panickingNode{})).Handler()), 2)
		check := func(procedure string, streaming bool, epoch string, code connect.Code, text string) {
			client := rpcclient.New(minEpochClient{httpClient, epoch}, url)
			if err := callEmpty(t.Context(), client, procedure, streaming); connect.CodeOf(err) != code || !strings.Contains(err.Error(), text) {
				t.Errorf("%s with epoch %q: got %v, want %v with %q", procedure, epoch, err, code, text)
			}
		}
		for name, method := range apiMethods() {
			if procedure := "/holdfast.v1." + name; procedure != holdfastv1connect.ClusterServiceGetStatusProcedure {
				check(procedure, method.IsStreamingServer(), "2", connect.CodeUnavailable, "the client has seen epoch 2")
			}
		}
		for epoch, field := range map[string]string{"0": "name", "1": "name", "-1": MinEpochHeader, "4294967296": MinEpochHeader} {
			check(acquirePath, false, epoch, connect.CodeInvalidArgument, field)
		}
	})
}
