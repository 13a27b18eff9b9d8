package security

import (
	"bufio"
	"cmp"
	"context"
	"os"

	"github.com/spf13/cobra"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/journal/audit"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption/awskms"
)

// auditKeyFlag selects the wrapping keys of audit directories.
type auditKeyFlag struct{ location string }

func (f *auditKeyFlag) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.location, "encryption-key", "", "key file or awskms:// URI that decrypts the records (env: HOLDFAST_ENCRYPTION_KEY)")
}

func (f *auditKeyFlag) source() encryption.KeySource {
	return encryption.KeySource{Location: cmp.Or(f.location, os.Getenv("HOLDFAST_ENCRYPTION_KEY")), OpenKMS: awskms.Open}
}

func (f *auditKeyFlag) cipherOf(ctx context.Context) func(dir string) (encryption.Cipher, error) {
	return func(dir string) (encryption.Cipher, error) { return audit.ReadCipher(ctx, dir, f.source()) }
}

func newAuditExportCommand(env *cmdutil.Env) *cobra.Command {
	var key auditKeyFlag
	cmd := &cobra.Command{
		Use:   "export DIR",
		Short: "Print the records in audit files, and decrypt them",
		Long: `Print the records of an audit directory as JSON Lines, one category after the other. The
command reads only that directory, so it also works for a node that no longer exists. Use
'holdfast audit verify' to check that the files are authentic.`,
		Example: `  holdfast audit export /var/lib/holdfast/audit --encryption-key encryption.key`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			w := bufio.NewWriter(env.Stdout)
			return cmp.Or(audit.Export(w, args[0], key.cipherOf(cmd.Context())), w.Flush())
		},
	}
	key.add(cmd)
	return cmd
}
