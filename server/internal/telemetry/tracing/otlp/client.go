package otlp

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

	"go.opentelemetry.io/otel/exporters/otlp/otlptrace"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/holdfast-dev/holdfast/server/internal/input/textfile"
)

const (
	envPrefix      = "OTEL_EXPORTER_OTLP_"
	defaultTimeout = 10 * time.Second
)

// retry starts after 1 s instead of 5 s, because over gRPC all attempts share one timeout.
var retry = otlptracehttp.RetryConfig{Enabled: true, InitialInterval: time.Second, MaxInterval: 30 * time.Second, MaxElapsedTime: time.Minute}

// env returns a variable, and prefers its variant for traces.
func env(suffix string) string {
	return cmp.Or(strings.TrimSpace(os.Getenv(envPrefix+"TRACES_"+suffix)), strings.TrimSpace(os.Getenv(envPrefix+suffix)))
}

// client always passes the URL. If the exporters read it themselves, OTEL_EXPORTER_OTLP_INSECURE overrides its scheme.
func (e *Exporter) client() otlptrace.Client {
	if e.config.GRPC {
		return e.grpcClient()
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig = e.tls.Clone()
	// The exporter does not apply its timeout to a client that it is given. It does report an invalid one.
	timeout := defaultTimeout
	if ms, err := strconv.ParseUint(env("TIMEOUT"), 10, 31); err == nil {
		timeout = time.Duration(ms) * time.Millisecond
	}
	return otlptracehttp.NewClient(
		otlptracehttp.WithEndpointURL(e.config.URL.String()), otlptracehttp.WithRetry(retry),
		otlptracehttp.WithHTTPClient(&http.Client{
			Transport: temporaryErrors{withQuery{transport, e.config.URL.RawQuery}}, Timeout: timeout,
			// A redirect would take the headers to another host, or to plain HTTP.
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		}))
}

func (e *Exporter) grpcClient() otlptrace.Client {
	u := *e.config.URL
	options := []otlptracegrpc.Option{otlptracegrpc.WithRetry(otlptracegrpc.RetryConfig(retry))}
	if e.tls != nil { // as in the exporter, certificates turn TLS on for http:// too
		options = append(options, otlptracegrpc.WithTLSCredentials(credentials.NewTLS(e.tls)))
	} else if u.Scheme == "http" {
		// gRPC would default to port 443, and send the plain text through HTTPS_PROXY.
		u.Host = net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "80"))
		options = append(options, otlptracegrpc.WithDialOption(grpc.WithNoProxy()))
	}
	return otlptracegrpc.NewClient(append(options, otlptracegrpc.WithEndpointURL(u.String()))...)
}

// withQuery restores the query of the collector's URL, which the HTTP exporter drops. It may be an API key, and at
// this level no error quotes it.
type withQuery struct {
	http.RoundTripper
	query string
}

func (t withQuery) RoundTrip(req *http.Request) (*http.Response, error) {
	req = req.Clone(req.Context())
	req.URL.RawQuery = t.query
	return t.RoundTripper.RoundTrip(req)
}

// temporaryErrors makes the HTTP exporter retry after a refused, reset or closed connection, as the OTLP
// specification requires. The exporter retries only errors that call themselves temporary.
type temporaryErrors struct{ http.RoundTripper }

func (t temporaryErrors) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := t.RoundTripper.RoundTrip(req)
	if err != nil {
		return nil, temporaryError{err}
	}
	return resp, nil
}

type temporaryError struct{ error }

func (temporaryError) Temporary() bool { return true }

// loadTLS returns nil if no variable names a certificate. The exporters ignore a file that they cannot use, and
// then trust every public CA, or connect without TLS.
func loadTLS() (*tls.Config, error) {
	rootsFile, certFile := env("CERTIFICATE"), env("CLIENT_CERTIFICATE")
	if rootsFile == "" && certFile == "" {
		return nil, nil
	}
	// The errors omit the values, because a PEM key is sometimes pasted in place of its path.
	config := &tls.Config{}
	if rootsFile != "" {
		config.RootCAs = x509.NewCertPool()
		if data, err := textfile.Read(rootsFile); err != nil || !config.RootCAs.AppendCertsFromPEM(data) {
			return nil, fmt.Errorf("%sCERTIFICATE must name a readable file of PEM certificates", envPrefix)
		}
	}
	if certFile != "" {
		certificate, err := textfile.KeyPair(certFile, env("CLIENT_KEY"))
		if err != nil {
			return nil, fmt.Errorf("%sCLIENT_CERTIFICATE and %[1]sCLIENT_KEY must name readable PEM files of one key pair", envPrefix)
		}
		config.Certificates = []tls.Certificate{certificate}
	}
	return config, nil
}
