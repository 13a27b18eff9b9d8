package cluster

import (
	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
)

func newEndGraceCommand(env *cmdutil.Env) *cobra.Command {
	return &cobra.Command{
		Use: "end-grace", Short: "End the grace period, so that locks are granted at once", Args: cobra.NoArgs,
		Long: `A cluster grants no locks for a while when it is new, after a recovery, and after it has
detected a loss of data, because clients may still trust locks that it has forgotten. End the
grace period only if there are no such clients, as in a first installation. Do not put this
command into a startup script. It requires the admin action.`,
		Example: `  holdfast cluster end-grace`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := env.CheckOneCluster(cmd.Context(), cmdutil.ClusterCheckGrace); err != nil {
				return err
			}
			res, err := cmdutil.Invoke(cmd.Context(), env, false, (*cmdutil.Node).EndGracePeriod, &holdfastv1.EndGracePeriodRequest{})
			if err != nil {
				return err
			}
			if res.GetSkipped().AsDuration() == 0 {
				return env.PrintResult(res, "the cluster is not in a grace period")
			}
			return env.PrintResult(res, "ended the grace period %s early", output.Duration(res.GetSkipped()))
		},
	}
}
