package cluster

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
)

func newNamespaceCommand(env *cmdutil.Env) *cobra.Command {
	return cmdutil.Group(&cobra.Command{
		Use:   "namespace",
		Short: "Place namespaces in clusters",
		Long: `Spread namespaces over several clusters. One of them, the directory cluster, records the
home of each namespace, and clients are redirected there. A single cluster needs only
'list': its namespaces exist as soon as they are used. See docs/guides/sharding.md.`,
		Example: `  holdfast namespace create billing --cluster west
  holdfast namespace list
  holdfast namespace move billing --to east`,
	}, newNamespaceCreateCommand(env), newNamespaceListCommand(env), newNamespaceMoveCommand(env),
		newForgetClusterCommand(env), newForceReconcileCommand(env))
}

func newNamespaceListCommand(env *cmdutil.Env) *cobra.Command {
	return &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List the namespaces, and the clusters that serve them", Args: cobra.NoArgs,
		Long: `On a single cluster, list the namespaces that are in use and that you may read.

In a sharded deployment, list the clusters, the namespaces that have been created or moved,
and the last move of each. All other namespaces live in the directory cluster. A member cluster
responds from its copy of the directory, which may be stale. This requires the monitor action.`,
		Example: `  holdfast namespace list`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			directory, err := env.FetchDirectory(cmd.Context())
			switch {
			case err != nil && !cmdutil.IsDenied(err):
				return err
			case directory.GetCluster() == "":
				return listNamespaces(cmd.Context(), env, err)
			case env.Format == output.JSON:
				return output.PrintJSON(env.Stdout, directory)
			}
			return printDirectory(env, directory)
		},
	}
}

// listNamespaces lists the namespaces of a single cluster. For a sharded one, it returns directoryErr.
func listNamespaces(ctx context.Context, env *cmdutil.Env, directoryErr error) error {
	res, err := env.FetchNamespaces(ctx, false)
	switch {
	case err != nil:
		return err
	case res.GetSharded() && directoryErr != nil:
		return directoryErr
	case env.Format == output.JSON:
		return output.PrintJSON(env.Stdout, res)
	}
	t := output.NewTable(env.Stdout, "NAMESPACE", "LOCKS", "SESSIONS", "WAITING")
	for _, ns := range res.GetNamespaces() {
		if ns.GetRestricted() {
			t.Row(ns.GetName(), "", "", "")
		} else {
			t.Row(ns.GetName(), fmt.Sprint(ns.GetLocks()), fmt.Sprint(ns.GetSessions()), fmt.Sprint(ns.GetWaiters()))
		}
	}
	return t.Flush()
}

func printDirectory(env *cmdutil.Env, d *holdfastv1.GetDirectoryResponse) error {
	isCopy := d.GetCluster() != d.GetDirectory()
	if isCopy {
		contact := "which is not in contact with it"
		if age := d.GetLastContact(); age != nil {
			contact = "which heard from it " + output.Duration(age) + " ago"
		}
		fmt.Fprintf(env.Stderr, "showing the copy of the directory in cluster %s, %s\n", output.Printable(d.GetCluster()), contact)
	}
	if !d.GetReconciled() {
		fmt.Fprintf(env.Stderr, "warning: cluster %s serves no namespace until it is reconciled\n", output.Printable(d.GetCluster()))
	}
	if d.GetError() != "" {
		fmt.Fprintln(env.Stderr, "warning:", output.Printable(d.GetError()))
	}
	t := output.NewTable(env.Stdout, "CLUSTER", "ROLE", "ENDPOINTS", "STATE")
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
		case c.GetError() != "":
			state = "not ready: " + c.GetError()
		case !isCopy:
			state = "reconciling"
		}
		t.Row(c.GetName(), role, strings.Join(c.GetEndpoints(), ","), state)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	fmt.Fprintln(env.Stdout)
	t = output.NewTable(env.Stdout, "NAMESPACE", "CLUSTER", "LAST MOVE")
	for _, e := range d.GetNamespaces() {
		move := ""
		if m := e.GetMove(); m != nil {
			move = fmt.Sprintf("%s to %s, %s", m.GetSource(), m.GetTarget(), formatMoveProgress(m))
		}
		t.Row(e.GetNamespace(), e.GetCluster(), move)
	}
	t.Row("(all others)", d.GetDirectory(), "")
	return t.Flush()
}

func newForgetClusterCommand(env *cmdutil.Env) *cobra.Command {
	var grace time.Duration
	cmd := &cobra.Command{
		Use: "forget-cluster CLUSTER --grace DURATION", Short: "Take over the namespaces of a cluster that is lost for good", Args: cobra.ExactArgs(1),
		Long: `Give the namespaces of a permanently lost cluster to the directory cluster, which serves
them after --grace. To replace a lost directory cluster, start an empty one with the same
settings, and give this command its name.

If the lost cluster is in fact running, two clusters can grant the same lock. Restore it
from a backup instead if you can, which also brings back its roles and quotas.`,
		Example: `  holdfast namespace forget-cluster west --grace 5m`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := confirmForget(cmd.Context(), env, args[0], grace); err != nil {
				return err
			}
			res, err := cmdutil.Invoke(cmd.Context(), env, false, (*cmdutil.Node).ForgetCluster,
				&holdfastv1.ForgetClusterRequest{Cluster: args[0], Grace: durationpb.New(grace)})
			if err != nil {
				return err
			}
			names := ""
			if len(res.GetNamespaces()) > 0 {
				names = ": " + output.Printable(strings.Join(res.GetNamespaces(), ", "))
			}
			return env.PrintResult(res, "forgot cluster %s; after %s, the directory cluster takes over its namespaces%s", args[0], grace, names)
		},
	}
	cmd.Flags().DurationVar(&grace, "grace", 0, "time without grants; use the longest session TTL plus lock delay (required)")
	_ = cmd.MarkFlagRequired("grace") // fails only for an unknown flag
	env.AddYesFlag(cmd)
	return cmd
}

func confirmForget(ctx context.Context, env *cmdutil.Env, name string, grace time.Duration) error {
	directory, err := env.FetchDirectory(ctx)
	if err != nil {
		return err
	}
	var consequences []string
	for _, e := range directory.GetNamespaces() {
		if e.GetCluster() == name {
			consequences = append(consequences, "namespace "+e.GetNamespace()+" loses its locks, keeps the roles and quotas that the directory last saw in "+name+
				", and returns to the freezes and minimum holds of its last move")
		}
	}
	if name == directory.GetDirectory() {
		consequences = append(consequences, "the namespaces of the lost directory cluster lose their locks, roles, quotas and freezes")
	}
	return env.Confirm(ctx, "forget cluster "+name, append(consequences,
		fmt.Sprintf("the directory cluster serves its namespaces after %s", grace),
		"if a node of "+name+" is still running or is made to start offline, two clusters can grant the same lock")...)
}

func newForceReconcileCommand(env *cmdutil.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "force-reconcile CLUSTER", Short: "Make a recovered or restarted cluster serve without consulting the others", Args: cobra.ExactArgs(1),
		Long: `After a restore, forced recovery or promotion, a sharded cluster grants nothing until it
has confirmed with the other clusters which namespaces it owns. So does a member cluster
that has been down. If the others are unreachable, this command makes it trust its own
state. --endpoints must be those of CLUSTER.

If the cluster was declared lost, or a namespace has left it since its data was copied,
two clusters can grant the same lock.`,
		Example: `  holdfast namespace force-reconcile west --endpoints https://west.example.com:7480`,
		RunE: func(cmd *cobra.Command, args []string) error {
			err := env.Confirm(cmd.Context(), "make cluster "+args[0]+" serve the namespaces in its own state",
				"if it was declared lost, or a namespace has left it since its data was copied, two clusters can grant the same lock")
			if err != nil {
				return err
			}
			res, err := cmdutil.Invoke(cmd.Context(), env, false, (*cmdutil.Node).ForceReconcile, &holdfastv1.ForceReconcileRequest{Cluster: args[0]})
			if err != nil {
				return err
			}
			return env.PrintResult(res, "cluster %s serves the namespaces in its own state", args[0])
		},
	}
	env.AddYesFlag(cmd)
	return cmd
}
