package cli

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

func newNamespaceCommand(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "namespace",
		Short: "Place namespaces in clusters",
		Long: `Spread namespaces over several clusters. One of them, the directory cluster, records the
home of each namespace, and clients are redirected there. A single cluster needs none of
these commands: its namespaces exist as soon as they are used. See docs/guides/sharding.md.`,
		Example: `  holdfast namespace create billing --cluster west
  holdfast namespace list
  holdfast namespace move billing --to east`,
	}
	helpOnly(cmd)
	cmd.AddCommand(newNamespaceCreateCommand(a), newNamespaceListCommand(a), newNamespaceMoveCommand(a),
		newForgetClusterCommand(a), newForceReconcileCommand(a))
	return cmd
}

func getDirectory(ctx context.Context, n *nodeClient) (*holdfastv1.GetDirectoryResponse, error) {
	return n.shards().GetDirectory(ctx, &holdfastv1.GetDirectoryRequest{})
}

func newNamespaceListCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List the clusters and their namespaces", Args: cobra.NoArgs,
		Long: `List the clusters, the namespaces that have been created or moved, and the last move of
each. All other namespaces live in the directory cluster. A member cluster responds from
its copy of the directory, which may be stale. Requires the monitor action.`,
		Example: `  holdfast namespace list`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			directory, err := invoke(cmd.Context(), a, true, getDirectory)
			switch {
			case err != nil:
				return err
			case a.format == outputJSON:
				return printJSON(a.stdout, directory)
			case directory.GetCluster() == "":
				fmt.Fprintln(a.stderr, "this cluster is not sharded, and serves every namespace")
				return nil
			}
			return a.printDirectory(directory)
		},
	}
}

func (a *app) printDirectory(d *holdfastv1.GetDirectoryResponse) error {
	isCopy := d.GetCluster() != d.GetDirectory()
	if isCopy {
		contact := "which is not in contact with it"
		if age := d.GetLastContact(); age != nil {
			contact = "which heard from it " + formatDuration(age) + " ago"
		}
		fmt.Fprintf(a.stderr, "showing the copy of the directory in cluster %s, %s\n", printable(d.GetCluster()), contact)
	}
	if !d.GetReconciled() {
		fmt.Fprintf(a.stderr, "warning: cluster %s serves no namespace until it is reconciled\n", printable(d.GetCluster()))
	}
	if d.GetError() != "" {
		fmt.Fprintln(a.stderr, "warning:", printable(d.GetError()))
	}
	t := newTable(a.stdout, "CLUSTER", "ROLE", "ENDPOINTS", "STATE")
	for _, c := range d.GetClusters() {
		role, state := "member", ""
		if c.GetName() == d.GetDirectory() {
			role = "directory"
		}
		switch {
		case c.GetForgotten():
			state = "forgotten"
		case c.GetReady():
			state = "ready"
		case !isCopy:
			state = "not ready: " + cmp.Or(c.GetError(), "reconciling")
		}
		t.row(c.GetName(), role, strings.Join(c.GetEndpoints(), ","), state)
	}
	if err := t.flush(); err != nil {
		return err
	}
	fmt.Fprintln(a.stdout)
	t = newTable(a.stdout, "NAMESPACE", "CLUSTER", "LAST MOVE")
	for _, e := range d.GetNamespaces() {
		move := ""
		if m := e.GetMove(); m != nil {
			move = fmt.Sprintf("%s to %s, %s", m.GetSource(), m.GetTarget(), formatMoveProgress(m))
		}
		t.row(e.GetNamespace(), e.GetCluster(), move)
	}
	t.row("(all others)", d.GetDirectory(), "")
	return t.flush()
}

func newForgetClusterCommand(a *app) *cobra.Command {
	var grace time.Duration
	var confirmed bool
	cmd := &cobra.Command{
		Use: "forget-cluster CLUSTER --grace DURATION --yes", Short: "Take over the namespaces of a cluster that is lost for good", Args: cobra.ExactArgs(1),
		Long: `Give the namespaces of a permanently lost cluster to the directory cluster, which serves
them after --grace. To replace a lost directory cluster, start an empty one with the same
settings, and give this command its name.

If the lost cluster is in fact running, two clusters can grant the same lock. Restore it
from a backup instead if you can, which also brings back its roles and quotas.`,
		Example: `  holdfast namespace forget-cluster west --grace 5m --yes`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if !confirmed {
				return usageError("make sure that its nodes can never start again, and add --yes",
					"if cluster %s is still running, two clusters can grant the same lock", args[0])
			}
			res, err := invoke(cmd.Context(), a, false, func(ctx context.Context, n *nodeClient) (*holdfastv1.ForgetClusterResponse, error) {
				return n.shards().ForgetCluster(ctx, &holdfastv1.ForgetClusterRequest{Cluster: args[0], Grace: durationpb.New(grace)})
			})
			if err != nil {
				return err
			}
			names := ""
			if len(res.GetNamespaces()) > 0 {
				names = ": " + printable(strings.Join(res.GetNamespaces(), ", "))
			}
			return a.printResult(res, "forgot cluster %s; after %s, the directory cluster takes over its namespaces%s", args[0], grace, names)
		},
	}
	cmd.Flags().DurationVar(&grace, "grace", 0, "time without grants; use the longest session TTL plus lock delay (required)")
	_ = cmd.MarkFlagRequired("grace") // fails only for an unknown flag
	cmd.Flags().BoolVar(&confirmed, "yes", false, "confirm that the cluster is stopped and will never start again")
	return cmd
}

func newForceReconcileCommand(a *app) *cobra.Command {
	var confirmed bool
	cmd := &cobra.Command{
		Use: "force-reconcile CLUSTER --yes", Short: "Make a recovered cluster serve without consulting the others", Args: cobra.ExactArgs(1),
		Long: `After a restore, forced recovery or promotion, a sharded cluster grants nothing until it
has confirmed with the other clusters which namespaces it owns. If they are unreachable,
this command makes it trust its own state. --endpoints must be those of CLUSTER.

If a namespace has left the cluster since the backup, two clusters can grant the same lock.`,
		Example: `  holdfast namespace force-reconcile west --endpoints https://west.example.com:7480 --yes`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if !confirmed {
				return usageError("make sure that none has, and add --yes",
					"if a namespace has left cluster %s since the backup, two clusters can grant the same lock", args[0])
			}
			res, err := invoke(cmd.Context(), a, false, func(ctx context.Context, n *nodeClient) (*holdfastv1.ForceReconcileResponse, error) {
				return n.shards().ForceReconcile(ctx, &holdfastv1.ForceReconcileRequest{Cluster: args[0]})
			})
			if err != nil {
				return err
			}
			return a.printResult(res, "cluster %s serves the namespaces in its own state", args[0])
		},
	}
	cmd.Flags().BoolVar(&confirmed, "yes", false, "confirm that no namespace has left the cluster since the backup")
	return cmd
}
