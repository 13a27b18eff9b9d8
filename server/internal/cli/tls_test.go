package cli

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"
)

// scriptTLSProxy starts a TLS proxy for the first node and sets PROXY to its URL. The proxy
// requires a client certificate. It writes its own key pair to cert.pem and key.pem, which scripts
// use as both CA and client certificate. Each proxied RPC creates the file calls/METHOD.
func scriptTLSProxy(ts *testscript.TestScript, _ bool, _ []string) {
	first, _, _ := strings.Cut(ts.Getenv("HOLDFAST_ENDPOINTS"), ",")
	node, err := url.Parse(first)
	ts.Check(err)
	quiet := log.New(io.Discard, "", 0) // some handshakes are expected to fail
	proxy := httputil.NewSingleHostReverseProxy(node)
	proxy.ErrorLog = quiet
	calls := ts.MkAbs("calls")
	ts.Check(os.Mkdir(calls, 0o700))
	front := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = os.WriteFile(filepath.Join(calls, path.Base(r.URL.Path)), nil, 0o600) // the script checks that the file exists
		r.Host = node.Host
		proxy.ServeHTTP(w, r)
	}))
	front.Config.ErrorLog = quiet
	front.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert, NextProtos: []string{"h2", "http/1.1"}}
	front.EnableHTTP2 = true
	front.StartTLS()
	ts.Defer(front.Close)
	ts.Setenv("PROXY", front.URL)

	key, err := x509.MarshalPKCS8PrivateKey(front.TLS.Certificates[0].PrivateKey)
	ts.Check(err)
	for file, block := range map[string]*pem.Block{
		"cert.pem": {Type: "CERTIFICATE", Bytes: front.Certificate().Raw}, "key.pem": {Type: "PRIVATE KEY", Bytes: key},
	} {
		ts.Check(os.WriteFile(ts.MkAbs(file), pem.EncodeToMemory(block), 0o600))
	}
}
