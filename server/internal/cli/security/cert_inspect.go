package security

import (
	"crypto/x509"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/security/pki"
)

func newCertInspectCommand(env *cmdutil.Env) *cobra.Command {
	return &cobra.Command{
		Use: "inspect PATH", Short: "Show the names and expiry of certificates", Args: cobra.ExactArgs(1),
		Long: `Show the certificates in a PEM file, or in a directory's tls.crt and ca.crt. To verify a
node's files, use 'holdfast config check'.`,
		Example: `  holdfast cert inspect /etc/holdfast/tls`,
		RunE: func(_ *cobra.Command, args []string) error {
			var files []string
			for _, name := range []string{pki.CertFile, pki.CAFile} {
				if _, err := os.Stat(filepath.Join(args[0], name)); err == nil {
					files = append(files, filepath.Join(args[0], name))
				}
			}
			if len(files) == 0 {
				files = args
			}
			return printCertificates(env, files...)
		},
	}
}

// certificateInfo is the output of the `cert` commands.
type certificateInfo struct {
	File     string    `json:"file"`
	Subject  string    `json:"subject"`
	Issuer   string    `json:"issuer"`
	Serial   string    `json:"serial"`
	Usages   []string  `json:"usages,omitempty"`
	URIs     []string  `json:"uris,omitempty"`
	Hosts    []string  `json:"hosts,omitempty"`
	NotAfter time.Time `json:"notAfter"`
}

func printCertificates(env *cmdutil.Env, files ...string) error {
	var infos []certificateInfo
	for _, file := range files {
		certs, err := pki.ReadCertificates(file)
		if err != nil {
			return err
		}
		for _, cert := range certs {
			infos = append(infos, describeCertificate(file, cert))
		}
	}
	if env.Format == output.JSON {
		return env.PrintJSON(map[string]any{"certificates": infos})
	}
	for _, info := range infos {
		info.print(env.Stdout)
	}
	return nil
}

func describeCertificate(file string, cert *x509.Certificate) certificateInfo {
	info := certificateInfo{
		File: file, Subject: cert.Subject.String(), Issuer: cert.Issuer.String(), Serial: cert.SerialNumber.Text(16),
		Usages: stringsOf(cert.ExtKeyUsage), URIs: stringsOf(cert.URIs),
		Hosts: slices.Concat(cert.DNSNames, stringsOf(cert.IPAddresses)), NotAfter: cert.NotAfter,
	}
	if cert.IsCA {
		info.Usages = append(info.Usages, "CA")
	}
	return info
}

func (c certificateInfo) print(w io.Writer) {
	expiry := c.NotAfter.Format(time.RFC3339)
	if time.Now().After(c.NotAfter) {
		expiry += " (expired)"
	}
	fmt.Fprintln(w, output.Printable(c.File))
	for _, line := range [][2]string{
		{"subject", c.Subject}, {"issuer", c.Issuer}, {"serial", c.Serial}, {"usage", strings.Join(c.Usages, ", ")},
		{"URI", strings.Join(c.URIs, ", ")}, {"hosts", strings.Join(c.Hosts, ", ")}, {"expires", expiry},
	} {
		if line[1] != "" {
			fmt.Fprintf(w, "  %-8s %s\n", line[0], output.Printable(line[1]))
		}
	}
}

func stringsOf[T fmt.Stringer](values []T) (out []string) {
	for _, v := range values {
		out = append(out, v.String())
	}
	return out
}
