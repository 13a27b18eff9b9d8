package otlp

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/input/textfile"
)

const (
	envPrefix      = "OTEL_EXPORTER_OTLP_"
	defaultTimeout = 10 * time.Second
	httpPath       = "/v1/traces"
	grpcPath       = "/opentelemetry.proto.collector.trace.v1.TraceService/Export"
)

// settings combines a Config with the OTEL_EXPORTER_OTLP_* variables.
type settings struct {
	url              *url.URL
	grpc, json, gzip bool
	header           http.Header
	timeout          time.Duration // of an HTTP attempt or a gRPC export; 0 means maxRetryTime
	tls              *tls.Config
}

// env returns a variable, and prefers its variant for traces.
func env(suffix string) string {
	return cmp.Or(strings.TrimSpace(os.Getenv(envPrefix+"TRACES_"+suffix)), strings.TrimSpace(os.Getenv(envPrefix+suffix)))
}

// settings ignores invalid optional variables with a warning, as the OpenTelemetry specification requires.
func (c Config) settings() (settings, error) {
	s := settings{
		grpc: c.GRPC, json: env("PROTOCOL") == "http/json", gzip: env("COMPRESSION") == "gzip",
		header: http.Header{"User-Agent": {"holdfast/" + c.Version}}, timeout: defaultTimeout, tls: &tls.Config{},
	}
	for _, variable := range []struct {
		suffix string
		parse  func(string) error
	}{
		{"HEADERS", s.parseHeaders}, {"TIMEOUT", s.parseTimeout}, {"CERTIFICATE", s.loadRoots}, {"CLIENT_CERTIFICATE", s.loadCertificate},
	} {
		if value := env(variable.suffix); value != "" {
			if err := variable.parse(value); err != nil {
				c.Logger.Warn("ignoring an invalid OTLP setting", "variable", envPrefix+variable.suffix, "error", err)
			}
		}
	}
	var err error
	if s.url, err = c.exportURL(); err != nil {
		return s, err
	}
	if s.url.Scheme == "http" && (s.tls.RootCAs != nil || s.tls.Certificates != nil) {
		if !s.grpc {
			return s, errors.New("an http:// endpoint cannot use certificates")
		}
		s.url.Scheme = "https"
	}
	return s, nil
}

func (c Config) exportURL() (*url.URL, error) {
	u, err := url.Parse(cmp.Or(c.Endpoint, env("ENDPOINT")))
	if err != nil || u.Host == "" {
		return nil, errors.New("the endpoint must be an http:// or https:// URL")
	}
	if insecure := env("INSECURE"); insecure != "" && c.Endpoint == "" {
		u.Scheme = "https"
		if strings.EqualFold(insecure, "true") {
			u.Scheme = "http"
		}
	}
	path := u.Path
	switch {
	case c.GRPC:
		path = grpcPath
	case c.Endpoint != "" || strings.TrimSpace(os.Getenv(envPrefix+"TRACES_ENDPOINT")) == "": // a base URL
		path = strings.TrimRight(path, "/") + httpPath
	}
	return &url.URL{Scheme: u.Scheme, Host: u.Host, Path: path}, nil
}

var headerName = regexp.MustCompile("^[-!#$%&'*+.^_`|~0-9A-Za-z]+$")

// parseHeaders keeps the valid headers. Its error does not quote the others, which may be credentials.
func (s *settings) parseHeaders(list string) (err error) {
	for pair := range strings.SplitSeq(list, ",") {
		name, escaped, found := strings.Cut(pair, "=")
		name = strings.TrimSpace(name)
		value, escapeErr := url.PathUnescape(escaped)
		if !found || escapeErr != nil || !headerName.MatchString(name) {
			err = errors.New("a header must have the form name=value, with a percent-encoded value")
			continue
		}
		s.header.Set(name, strings.TrimSpace(value))
	}
	return err
}

func (s *settings) parseTimeout(milliseconds string) error {
	n, err := strconv.ParseUint(milliseconds, 10, 32)
	if err == nil {
		s.timeout = time.Duration(n) * time.Millisecond
	}
	return err
}

func (s *settings) loadRoots(file string) error {
	data, err := textfile.Read(file)
	if err != nil {
		return err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(data) {
		return errors.New("the file contains no certificate")
	}
	s.tls.RootCAs = roots
	return nil
}

func (s *settings) loadCertificate(file string) error {
	certificate, err := textfile.KeyPair(file, env("CLIENT_KEY"))
	if err == nil {
		s.tls.Certificates = []tls.Certificate{certificate}
	}
	return err
}
