package cmdutil

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/http"
	"os"
	"strings"

	"github.com/spf13/pflag"

	"github.com/holdfast-dev/holdfast/sdk-go/credentials"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/input/parse"
)

// tlsFlags holds the paths of the PEM files used for https endpoints. The flag names follow curl.
type tlsFlags struct {
	caFile, certFile, keyFile string
}

func (f *tlsFlags) addFlags(flags *pflag.FlagSet) {
	flags.StringVar(&f.caFile, "cacert", os.Getenv("HOLDFAST_CACERT"),
		"CA bundle `file` used to verify the server (env: HOLDFAST_CACERT) (default: system roots)")
	flags.StringVar(&f.certFile, "cert", os.Getenv("HOLDFAST_CERT"),
		"client certificate `file` (env: HOLDFAST_CERT)")
	flags.StringVar(&f.keyFile, "key", os.Getenv("HOLDFAST_KEY"),
		"client private key `file`, if not included in --cert (env: HOLDFAST_KEY)")
}

// load reads the files. If any TLS flag is set, every endpoint must use https, so that the flag
// is never silently ignored.
func (f *tlsFlags) load(endpoints []string) (*credentials.TLSFiles, error) {
	for _, e := range endpoints {
		if !hasTLS(e) && cmp.Or(f.caFile, f.certFile, f.keyFile) != "" {
			return nil, exit.Usagef("use https://, or unset --cacert, --cert, --key and their environment variables",
				"TLS options are set, but endpoint %s does not use TLS", e)
		}
	}
	if f.certFile == "" && f.keyFile != "" {
		return nil, exit.Usagef("specify the client certificate with --cert", "--key requires --cert")
	}
	for _, flag := range [][2]string{{"--cacert", f.caFile}, {"--cert", f.certFile}, {"--key", f.keyFile}} {
		if err := parse.Path(flag[1]); err != nil { // it may come from a variable
			return nil, exit.Usagef("", "%s: %v", flag[0], err)
		}
	}
	files, err := credentials.LoadTLSFiles(f.caFile, f.certFile, f.keyFile)
	if err == nil {
		return files, nil
	}
	if _, err := credentials.LoadTLSFiles(f.caFile, "", ""); err != nil {
		return nil, exit.Usagef("", "--cacert: %v", err)
	}
	return nil, exit.Usagef("--cert and --key must be a PEM-encoded certificate and its private key", "--cert: %v", err)
}

func hasTLS(endpoint string) bool { return strings.HasPrefix(strings.ToLower(endpoint), "https://") }

// improveHint replaces the generic hint for an unreachable server when TLS is the likely cause.
func (f *tlsFlags) improveHint(err error, certRequested bool) error {
	e := exit.From(err)
	if e.Hint != exit.UnreachableHint {
		return err
	}
	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		e.Hint = "specify the CA that signed the server certificate with --cacert"
	case errors.As(err, new(*tls.CertificateVerificationError)):
		e.Hint = "check the server certificate's validity period and host names"
	case errors.Is(err, http.ErrSchemeMismatch), errors.As(err, new(tls.RecordHeaderError)):
		e.Hint = "the port does not serve TLS; use http://, or start the node with --tls-dir"
	case strings.Contains(e.Message, "connection refused"): // certRequested may have been set by another node
	case strings.Contains(e.Message, "remote error: tls: expired certificate"):
		e.Hint = "the client certificate " + f.certFile + " has expired or is not valid yet; see 'holdfast cert renew'"
	case strings.Contains(e.Message, "remote error: tls: unknown certificate authority"):
		e.Hint = "the server does not trust the CA of the client certificate " + f.certFile
	case strings.Contains(e.Message, "remote error: tls: no application protocol"):
		e.Hint = "check that the endpoint is the client port (default 7480), not the peer port"
	case certRequested, // a rejected certificate can look like any broken connection
		strings.Contains(e.Message, "remote error: tls:"):
		e.Hint = "check that the node is running and that this is its client port; " +
			"if it requires a client certificate, specify a trusted one with --cert and --key"
	}
	return e
}
