package security

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/security/pki"
)

func newCertCommand(env *cmdutil.Env) *cobra.Command {
	return cmdutil.Group(&cobra.Command{
		Use:   "cert",
		Short: "Create, renew and inspect TLS certificates",
		Long: `Create a certificate authority (CA), and issue node and client certificates. These
commands work on local files and do not contact a cluster. Each certificate gets a
directory with ca.crt, tls.crt and tls.key.`,
		Example: `  holdfast cert ca
  holdfast cert node n1 --host 10.0.0.1
  holdfast cert client billing`,
	}, newCertCACommand(env), newCertNodeCommand(env), newCertClientCommand(env),
		newCertRenewCommand(env), newCertInspectCommand(env))
}

// caFlags holds the flags of the commands that sign a certificate.
type caFlags struct {
	dir      string
	validity time.Duration
}

func addCAFlags(cmd *cobra.Command, validity time.Duration, validityHelp string) *caFlags {
	f := &caFlags{}
	cmd.Flags().StringVar(&f.dir, "ca-dir", "holdfast-ca", "`directory` of the CA's certificate and key")
	cmd.Flags().DurationVar(&f.validity, "valid-for", validity, validityHelp)
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
		if cmd.Flags().Changed("valid-for") && f.validity < time.Second {
			return exit.Usagef("for example --valid-for 90d", "--valid-for %s: must be at least 1s", f.validity)
		}
		return nil
	}
	return f
}

func (f *caFlags) load() (*pki.CA, error) {
	ca, err := pki.LoadCA(f.dir)
	if err != nil {
		return nil, exit.Errorf(exit.Failed, "check --ca-dir, or create a CA with 'holdfast cert ca'", "%v", err)
	}
	return ca, nil
}

func newCertCACommand(env *cmdutil.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "ca", Short: "Create a certificate authority", Args: cobra.NoArgs,
		Long: `Create ca.crt and ca.key in --ca-dir. An existing CA is never overwritten.

Anyone who has ca.key can control the cluster. Nodes and clients do not need it.`,
		Example: `  holdfast cert ca --ca-dir holdfast-ca`,
	}
	flags := addCAFlags(cmd, pki.DefaultCAValidity, "time until the CA expires")
	cmd.RunE = func(*cobra.Command, []string) error {
		ca, err := pki.NewCA(flags.validity)
		if err == nil {
			err = ca.Save(flags.dir)
		}
		if errors.Is(err, fs.ErrExist) {
			return exit.Errorf(exit.Failed, "choose another --ca-dir", "%s already contains a CA", flags.dir)
		}
		if err != nil {
			return err
		}
		return printCertificates(env, filepath.Join(flags.dir, pki.CAFile))
	}
	return cmd
}

func newCertNodeCommand(env *cmdutil.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "node NAME", Short: "Issue a node certificate",
		Long: `Issue a certificate for 'holdfast server --tls-dir'. Its URI, holdfast://node/NAME, lets
the holder join the cluster. --spiffe-id replaces that URI, and the nodes must then list
the ID in --tls-peer-allowed-identities.`,
		Example: `  holdfast cert node n1 --host 10.0.0.1,n1.example.com,locks.example.com`,
	}
	request := makeIssueCommand(env, cmd, (*pki.CA).IssueNode)
	cmd.Flags().StringSliceVar(&request.Hosts, "host", nil,
		"DNS names and IP addresses at which clients reach the node (default: localhost,127.0.0.1,::1)")
	return cmd
}

func newCertClientCommand(env *cmdutil.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "client NAME", Short: "Issue a client certificate",
		Long: `Issue a certificate for the principal cert:NAME, or for the SPIFFE ID if one is given.
A client certificate cannot act as a node.`,
		Example: `  holdfast cert client billing --valid-for 90d
  holdfast cert client web --spiffe-id spiffe://example.org/web`,
	}
	makeIssueCommand(env, cmd, (*pki.CA).IssueClient)
	return cmd
}

// makeIssueCommand adds the flags and the action that `cert node` and `cert client` share. It returns
// the request that the flags fill in.
func makeIssueCommand(env *cmdutil.Env, cmd *cobra.Command, issue func(*pki.CA, pki.Request) (*pki.Certificate, error)) *pki.Request {
	request := &pki.Request{}
	flags := addCAFlags(cmd, pki.DefaultValidity, "time until the certificate expires, limited by the CA's expiry")
	out := cmd.Flags().String("out", "", "`directory` for ca.crt, tls.crt and tls.key (default: NAME)")
	cmd.Flags().StringVar(&request.SPIFFEID, "spiffe-id", "", "SPIFFE ID, such as spiffe://example.org/billing")
	force := cmd.Flags().Bool("force", false, "replace an existing certificate and key")
	cmd.Args = cobra.ExactArgs(1)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ca, err := flags.load()
		if err != nil {
			return err
		}
		request.Name, request.Validity = args[0], flags.validity
		cert, err := issue(ca, *request)
		if err != nil {
			return exit.Usagef(cmd.CommandPath()+" --help", "%v", err)
		}
		dir := cmp.Or(*out, request.Name)
		for _, name := range []string{pki.CertFile, pki.KeyFile} {
			if _, err := os.Lstat(filepath.Join(dir, name)); err == nil && !*force {
				return exit.Errorf(exit.Failed, "use 'holdfast cert renew', another --out, or --force", "%s already contains %s", dir, name)
			}
		}
		return saveCertificate(env, cert, dir)
	}
	return request
}

func newCertRenewCommand(env *cmdutil.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "renew DIR", Short: "Renew a node or client certificate", Args: cobra.ExactArgs(1),
		Long: `Replace the certificate in DIR with one that has the same names and a new key. If DIR/ca.crt
lacks the CA, it is added. A node loads the new files without a restart.

The old certificate must match the key in DIR, and must have been issued by the same CA or
by --old-ca. It may have expired.`,
		Example: `  holdfast cert renew n1
  holdfast cert renew n1 --ca-dir new-ca --old-ca holdfast-ca/ca.crt`,
	}
	flags := addCAFlags(cmd, 0, "time until the certificate expires (default: the old certificate's lifetime)")
	oldCA := cmd.Flags().String("old-ca", "", "certificate `file` of the previous issuer, when moving to a new CA")
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		ca, err := flags.load()
		if err != nil {
			return err
		}
		old, err := pki.ReadIssued(args[0], cmp.Or(*oldCA, filepath.Join(flags.dir, pki.CAFile)))
		if err != nil {
			return exit.Errorf(exit.Failed, "check DIR and --ca-dir; to move a certificate to a new CA, set --old-ca", "%v", err)
		}
		cert, err := ca.Issue(old, cmp.Or(flags.validity, pki.Lifetime(old)))
		if err != nil {
			return err
		}
		return saveCertificate(env, cert, args[0])
	}
	return cmd
}

func saveCertificate(env *cmdutil.Env, cert *pki.Certificate, dir string) error {
	if err := cert.Save(dir); err != nil {
		return err
	}
	return printCertificates(env, filepath.Join(dir, pki.CertFile))
}
