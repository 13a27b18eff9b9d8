package cluster

import (
	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
)

func newReadmitCommand(env *cmdutil.Env) *cobra.Command {
	return &cobra.Command{
		Use: "readmit NODE", Short: "Accept the certificate of a removed node again", Args: cobra.ExactArgs(1),
		Long: `Undo the revocation of a certificate by ` + "`holdfast cluster remove`" + `. NODE is the name or ID of the
removed member. A node with that certificate can then join as a new member.`,
		Example: `  holdfast cluster readmit n4`,
		RunE: func(cmd *cobra.Command, args []string) error {
			request := &holdfastv1.ReadmitMemberRequest{NodeId: args[0]}
			res, err := cmdutil.Invoke(cmd.Context(), env, false, (*cmdutil.Node).ReadmitMember, request)
			if err != nil {
				return err
			}
			return env.PrintResult(res, "the certificate of %s is valid again", output.Printable(args[0]))
		},
	}
}
