package cli

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/http"
	"os"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// tlsFiles are the files that the flags name for https endpoints, all of them PEM. The flags are those of curl.
type tlsFiles struct {
	authority, certificate, key string

	asked atomic.Bool // an endpoint has asked for a certificate
}

func (f *tlsFiles) addFlags(flags *pflag.FlagSet) {
	flags.StringVar(&f.authority, "cacert", os.Getenv("HOLDFAST_CACERT"),
		"`file` with the authorities to trust instead of the system's (HOLDFAST_CACERT)")
	flags.StringVar(&f.certificate, "cert", os.Getenv("HOLDFAST_CERT"),
		"`file` with a certificate to show to https endpoints (HOLDFAST_CERT)")
	flags.StringVar(&f.key, "key", os.Getenv("HOLDFAST_KEY"),
		"`file` with its key, if that is not in the same one (HOLDFAST_KEY)")
}

// config reads the files. Whoever names one expects TLS, so every endpoint must have it.
func (f *tlsFiles) config(endpoints []string) (*tls.Config, error) {
	for _, e := range endpoints {
		if !hasTLS(e) && cmp.Or(f.authority, f.certificate, f.key) != "" {
			return nil, usageError("begin it with https://, or leave out --cacert, --cert, --key and their variables",
				"endpoint %s has no TLS", e)
		}
	}
	var own tls.Certificate // it is shown whoever has signed it: Go would keep back one that the other side does not expect
	config := &tls.Config{GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		f.asked.Store(true)
		return &own, nil
	}}
	if f.authority != "" {
		text, err := os.ReadFile(f.authority)
		if err != nil {
			return nil, usageError("", "--cacert: %v", err)
		}
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(text) {
			return nil, usageError("it must be PEM", "--cacert: no certificate in %s", f.authority)
		}
	}
	switch {
	case f.certificate != "":
		var err error
		if own, err = tls.LoadX509KeyPair(f.certificate, cmp.Or(f.key, f.certificate)); err != nil {
			return nil, usageError("--cert and --key are a certificate and its key, as PEM", "--cert: %v", err)
		}
	case f.key != "":
		return nil, usageError("give its certificate with --cert", "--key is of no use alone")
	}
	return config, nil
}

func hasTLS(endpoint string) bool { return strings.HasPrefix(strings.ToLower(endpoint), "https://") }

// explain gives a call that nobody answered a better hint, if TLS may be why.
func (f *tlsFiles) explain(err error) error {
	e := asExitError(err)
	if e.hint != unreachableHint {
		return err
	}
	var (
		stranger x509.UnknownAuthorityError
		unfit    *tls.CertificateVerificationError
		noTLS    tls.RecordHeaderError
	)
	switch {
	case errors.As(err, &stranger):
		e.hint = "if you trust who has signed its certificate, name that authority with --cacert"
	case errors.As(err, &unfit):
		e.hint = "the certificate must be valid today, and for the name in the endpoint"
	case errors.Is(err, http.ErrSchemeMismatch), errors.As(err, &noTLS):
		e.hint = "there is no TLS at that port: a node itself has http://, only a proxy in front of it https://"
	case f.asked.Load(): // a refusal comes after the handshake, and may look like any broken connection
		e.hint = "it asks for a certificate: unless its nodes are down, give one that it trusts with --cert and --key"
	}
	return e
}

// refuseTLS is for commands that serve. They inherit the flags of clients, and whoever gives these believes that the node is protected.
func refuseTLS(cmd *cobra.Command, _ []string) error {
	for _, name := range []string{"cacert", "cert", "key"} {
		if cmd.Flags().Changed(name) {
			return usageError("put a proxy with TLS in front of the nodes", "--%s is for clients: a node has no TLS yet", name)
		}
	}
	return nil
}
