package atrest

import (
	"bytes"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/dev/ports"
)

// installMoto returns the Python interpreter of an environment that has requirements.txt installed.
func installMoto(t *testing.T) string {
	venv, err := filepath.Abs("../../../../.cache/moto")
	noError(t, err)
	python, stamp := filepath.Join(venv, "bin", "python"), filepath.Join(venv, "requirements.txt")
	want, err := os.ReadFile("requirements.txt")
	noError(t, err)
	if have, _ := os.ReadFile(stamp); bytes.Equal(have, want) {
		return python
	}
	for _, args := range [][]string{
		{"python3", "-m", "venv", "--clear", venv},
		{python, "-m", "pip", "install", "--quiet", "--no-compile", "-r", "requirements.txt"},
	} {
		if out, err := exec.CommandContext(t.Context(), args[0], args[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("install moto: %v\n%s", err, out)
		}
	}
	noError(t, os.WriteFile(stamp, want, 0o600))
	return python
}

// kms is moto behind a proxy that counts calls and can simulate an outage.
type kms struct {
	url   string
	calls atomic.Int64
	down  atomic.Bool
}

// startKMS also points the AWS SDK of all child processes at the emulator.
func startKMS(t *testing.T) *kms {
	python, address := installMoto(t), ports.For(t)
	host, port, _ := net.SplitHostPort(address)
	moto := exec.CommandContext(t.Context(), python, "-m", "moto.server", "-H", host, "-p", port)
	moto.Stderr, moto.SysProcAttr = t.Output(), &syscall.SysProcAttr{}
	devcluster.DieWithParent(moto.SysProcAttr)
	noError(t, moto.Start())
	t.Cleanup(func() { _ = moto.Wait() })
	eventually(t, "moto is listening", func() bool {
		conn, err := net.Dial("tcp", address)
		return err == nil && conn.Close() == nil
	})
	k, proxy := &kms{}, httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		k.calls.Add(1)
		if k.down.Load() {
			panic(http.ErrAbortHandler)
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	k.url = server.URL
	for name, value := range map[string]string{
		"AWS_ENDPOINT_URL_KMS": k.url, "AWS_EC2_METADATA_DISABLED": "true", "AWS_MAX_ATTEMPTS": "1",
		"AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test", "AWS_SESSION_TOKEN": "", "AWS_PROFILE": "",
		"AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull,
	} {
		t.Setenv(name, value)
	}
	return k
}

// createKey returns the URI of a new key.
func (k *kms) createKey(t *testing.T) string {
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, k.url, strings.NewReader("{}"))
	noError(t, err)
	req.Header.Set("Content-Type", "application/x-amz-json-1.1")
	req.Header.Set("X-Amz-Target", "TrentService.CreateKey")
	// moto selects the service and region from this header, and ignores the signature.
	req.Header.Set("Authorization", "AWS4-HMAC-SHA256 Credential=test/20270101/eu-west-1/kms/aws4_request, SignedHeaders=host, Signature=0")
	resp, err := http.DefaultClient.Do(req)
	noError(t, err)
	defer resp.Body.Close()
	var created struct{ KeyMetadata struct{ Arn string } }
	noError(t, json.NewDecoder(resp.Body).Decode(&created))
	return "awskms://" + created.KeyMetadata.Arn
}
