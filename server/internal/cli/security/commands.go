// Package security implements the commands auth, policy, role, quota, resize, cert, audit and encryption.
package security

import (
	"github.com/spf13/cobra"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
)

// Commands returns the top-level commands of this group.
func Commands(env *cmdutil.Env) []*cobra.Command {
	return []*cobra.Command{
		newAuthCommand(env),
		newPolicyCommand(env),
		newRoleCommand(env),
		newQuotaCommand(env),
		newResizeCommand(env),
		newCertCommand(env),
		newAuditCommand(env),
		newEncryptionCommand(env),
	}
}
