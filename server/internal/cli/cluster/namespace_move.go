package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/doctor"
	"github.com/holdfast-dev/holdfast/server/internal/sleep"
)

// A move is polled often at first, because that of an idle namespace takes only a few commits.
const (
	minMovePollInterval = 25 * time.Millisecond
	maxMovePollInterval = 500 * time.Millisecond
)

func newNamespaceCreateCommand(env *cmdutil.Env) *cobra.Command {
	request := &holdfastv1.MoveNamespaceRequest{Create: true}
	cmd := &cobra.Command{
		Use: "create NAME --cluster CLUSTER", Short: "Place a new namespace in a cluster", Args: cobra.ExactArgs(1),
		Long: `Place a namespace in a cluster, and wait until that cluster serves it. The command can be
repeated. It fails if the namespace is already placed or in use elsewhere; 'namespace move'
handles that case. Requires the admin action.`,
		Example: `  holdfast namespace create billing --cluster west`,
		RunE: func(cmd *cobra.Command, args []string) error {
			request.Namespace = args[0]
			return moveNamespace(cmd.Context(), env, request, false)
		},
	}
	cmd.Flags().StringVar(&request.Cluster, "cluster", "", "name of the home cluster (required)")
	_ = cmd.MarkFlagRequired("cluster") // fails only for an unknown flag
	return cmd
}

func newNamespaceMoveCommand(env *cmdutil.Env) *cobra.Command {
	request := &holdfastv1.MoveNamespaceRequest{}
	var drainTimeout time.Duration
	var abort, detach bool
	cmd := &cobra.Command{
		Use: "move NAME --to CLUSTER", Short: "Move a namespace to another cluster", Args: cobra.ExactArgs(1),
		Long: `Move a namespace with its roles, quotas, lock policies, freezes and minimum holds. Its home
stops making new grants and asks the holders to release. Once they have, the target takes
over, and waiting clients continue there with higher fencing tokens. If locks are still held
after --drain-timeout, the move is aborted or, with --revoke, they are revoked. A move that
could not finish is refused, or aborted before it revokes anything.

The directory cluster runs the move, and resumes it after any crash. Interrupting this
command does not stop it: repeat the command to follow it again, or use --abort.
Exits with 1 if the move was aborted. Requires the admin action.`,
		Example: `  holdfast namespace move billing --to east
  holdfast namespace move billing --to east --drain-timeout 10s --revoke
  holdfast namespace move billing --abort`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if abort {
				return abortMove(cmd.Context(), env, args[0], detach)
			}
			request.Namespace, request.DrainTimeout = args[0], durationpb.New(drainTimeout)
			return moveNamespace(cmd.Context(), env, request, detach)
		},
	}
	cmd.Flags().StringVar(&request.Cluster, "to", "", "name of the target `cluster`")
	cmd.Flags().DurationVar(&drainTimeout, "drain-timeout", time.Minute, "time that holders have to release their locks")
	cmd.Flags().BoolVar(&request.Revoke, "revoke", false, "revoke the locks that remain after --drain-timeout, instead of aborting")
	cmd.Flags().BoolVar(&abort, "abort", false, "abort the move in progress, unless the new home is already committed")
	cmd.Flags().BoolVar(&detach, "detach", false, "do not wait for the result")
	cmd.MarkFlagsOneRequired("to", "abort")
	for _, flag := range []string{"to", "drain-timeout", "revoke"} {
		cmd.MarkFlagsMutuallyExclusive("abort", flag)
	}
	return cmd
}

func moveNamespace(ctx context.Context, env *cmdutil.Env, request *holdfastv1.MoveNamespaceRequest, detach bool) error {
	res, err := cmdutil.Invoke(ctx, env, true, (*cmdutil.Node).MoveNamespace, request)
	if err != nil {
		return err
	}
	entry := res.GetEntry()
	if m := entry.GetMove(); m.GetPhase() == holdfastv1.MovePhase_MOVE_PHASE_DRAINING && m.GetRevoke() != request.GetRevoke() {
		fmt.Fprintf(env.Stderr, "warning: this move was started earlier with --revoke=%t; to change that, abort it first\n", m.GetRevoke())
	}
	if detach && isMoving(entry) {
		return env.PrintResult(entry, "moving namespace %s to cluster %s", request.GetNamespace(), request.GetCluster())
	}
	return awaitHome(ctx, env, entry, request.GetCluster())
}

func abortMove(ctx context.Context, env *cmdutil.Env, namespace string, detach bool) error {
	res, err := cmdutil.Invoke(ctx, env, true, (*cmdutil.Node).AbortMove, &holdfastv1.AbortMoveRequest{Namespace: namespace})
	if err != nil {
		return err
	}
	if detach {
		return env.PrintResult(res.GetEntry(), "aborting the move of namespace %s", namespace)
	}
	return awaitHome(ctx, env, res.GetEntry(), res.GetEntry().GetCluster())
}

// awaitHome follows the move in entry, and fails unless the namespace ends up in the given cluster.
func awaitHome(ctx context.Context, env *cmdutil.Env, entry *holdfastv1.DirectoryEntry, cluster string) error {
	last, err := followMove(ctx, env, entry)
	if err != nil {
		failure := *exit.From(err)
		failure.Hint = "the directory cluster carries on without this command; see 'holdfast namespace list', or 'holdfast cluster doctor' at the source if the directory is down"
		return &failure
	}
	name := last.GetNamespace()
	switch move := last.GetMove(); {
	case last.GetCluster() == cluster:
		return env.PrintResult(last, "namespace %s is served by cluster %s", name, output.Printable(cluster))
	case move.GetId() == entry.GetMove().GetId():
		return exit.Errorf(exit.Failed, "check the clusters with 'namespace list'; for slow holders, see --drain-timeout and --revoke of 'namespace move'",
			"the move was aborted, and namespace %s stays in cluster %s: %s", name, last.GetCluster(), move.GetError())
	default:
		return exit.Errorf(exit.Failed, "repeat the command if the move is still needed",
			"namespace %s is in cluster %s after another move or a recovery of the directory", name, last.GetCluster())
	}
}

// followMove polls until the namespace is not moving, and returns its entry. It reports the progress of
// a move that does not finish at once.
func followMove(ctx context.Context, env *cmdutil.Env, entry *holdfastv1.DirectoryEntry) (*holdfastv1.DirectoryEntry, error) {
	ctx, stop := cmdutil.CancelOnInterrupt(ctx)
	defer stop()
	var shown string
	for interval := minMovePollInterval; isMoving(entry); interval = min(2*interval, maxMovePollInterval) {
		if !sleep.For(ctx, interval) {
			return nil, ctx.Err()
		}
		directory, err := cmdutil.CallWithRetry(ctx, env, env.Timeout, cmdutil.Bind((*cmdutil.Node).GetDirectory, &holdfastv1.GetDirectoryRequest{}))
		if err != nil {
			return nil, err
		}
		entry = laterEntry(entry, directory)
		progress := formatMoveProgress(entry.GetMove())
		if move := entry.GetMove(); move.GetError() != "" {
			progress += " (" + doctor.MoveRemedy(directory, entry.GetNamespace(), move) + ")"
		}
		if isMoving(entry) && interval == maxMovePollInterval && progress != shown && env.Format == output.Text {
			fmt.Fprintln(env.Stderr, output.Printable(progress))
			shown = progress
		}
	}
	return entry, nil
}

// laterEntry returns what directory says about the namespace of known, unless that may be out of date.
func laterEntry(known *holdfastv1.DirectoryEntry, directory *holdfastv1.GetDirectoryResponse) *holdfastv1.DirectoryEntry {
	found := &holdfastv1.DirectoryEntry{Namespace: known.GetNamespace(), Cluster: directory.GetDirectory()}
	for _, e := range directory.GetNamespaces() {
		if e.GetNamespace() == known.GetNamespace() {
			found = e
		}
	}
	authoritative := directory.GetReconciled() && directory.GetCluster() == directory.GetDirectory()
	if authoritative || found.GetGeneration() > known.GetGeneration() || found.GetMove().GetId() >= known.GetMove().GetId() {
		return found
	}
	return known
}

func isMoving(e *holdfastv1.DirectoryEntry) bool {
	phase := e.GetMove().GetPhase()
	return e.GetMove() != nil && phase != holdfastv1.MovePhase_MOVE_PHASE_COMPLETED && phase != holdfastv1.MovePhase_MOVE_PHASE_ABORTED
}

// formatMoveProgress returns a text such as "draining, 2 grant(s) left".
func formatMoveProgress(m *holdfastv1.NamespaceMove) string {
	text := output.Enum(m.GetPhase().String(), "MOVE_PHASE_")
	if m.GetRemainingGrants() > 0 {
		text += fmt.Sprintf(", %d grant(s) left", m.GetRemainingGrants())
	} else if m.GetRemainingTombstones() > 0 {
		text += fmt.Sprintf(", %d lock delay(s) or minimum hold(s) left", m.GetRemainingTombstones())
	}
	if m.GetError() != "" {
		text += ": " + m.GetError()
	}
	return text
}
