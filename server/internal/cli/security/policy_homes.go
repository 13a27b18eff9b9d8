package security

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/policy/policyproto"
)

// Each cluster of a sharded deployment has its own policy, in which an entry has no effect on a namespace that another
// cluster serves. This file finds what a change has therefore not achieved.

// maxWarnedNamespaces bounds the names in a warning of warnOfOtherHomes.
const maxWarnedNamespaces = 10

// fetchDirectory returns nil if the caller may not read the directory.
func fetchDirectory(ctx context.Context, env *cmdutil.Env) (*holdfastv1.GetDirectoryResponse, error) {
	directory, err := env.FetchDirectory(ctx)
	if cmdutil.IsDenied(err) {
		err = nil
	}
	return directory, err
}

// otherHome returns the home of a namespace if that is known to be another cluster, and otherwise "".
func otherHome(directory *holdfastv1.GetDirectoryResponse, namespace string) string {
	home := cmdutil.HomeOf(directory, namespace)
	if home == directory.GetCluster() || namespace == "" || namespace == policy.Wildcard {
		return ""
	}
	return home
}

// listDifferences records where other clusters deviate from a policy that is meant for all.
func listDifferences(d *cmdutil.Deployment, others []clusterPolicy, desired *holdfastv1.Policy) {
	for _, other := range newDrafts(d, others) {
		for _, difference := range other.Within(other.serves).Differences(policyproto.FromProto(desired).Within(other.serves)) {
			d.Remain("%s %s", other.cluster, difference)
		}
	}
}

// listMoves records the moves that may have carried a namespace's entries past the changes.
func listMoves(ctx context.Context, d *cmdutil.Deployment, changes []*change) {
	c, ok := d.DirectoryCluster()
	if !ok || d.Directory.GetCluster() != c.Name || c.Name == "" { // not sharded, or the directory is already listed
		return
	}
	after, err := fetchDirectory(ctx, c.Env)
	if err != nil {
		d.Remain("any namespace that has moved meanwhile: %s", exit.From(err).Message)
	}
	for _, e := range after.GetNamespaces() {
		phase := e.GetMove().GetPhase()
		draining := phase == holdfastv1.MovePhase_MOVE_PHASE_DRAINING || phase == holdfastv1.MovePhase_MOVE_PHASE_REVOKING
		if phase == holdfastv1.MovePhase_MOVE_PHASE_ACTIVATING || e.GetCluster() != cmdutil.HomeOf(d.Directory, e.GetNamespace()) ||
			draining && slices.ContainsFunc(changes, func(c *change) bool { return c.affects(e.GetNamespace()) }) {
			d.Remain("namespace %s: its move to cluster %s may carry its earlier entries along", e.GetNamespace(), e.GetMove().GetTarget())
		}
	}
}

func (c *change) affects(namespace string) bool {
	before, beforeErr := policy.Compile(policyproto.FromProto(c.current.Value.GetPolicy()))
	after, afterErr := policy.Compile(policyproto.FromProto(c.desired))
	return beforeErr != nil || afterErr != nil || !before.Extract(namespace).Equal(after.Extract(namespace))
}

// requireHome fails if --local selects a cluster that does not serve a namespace.
func requireHome(ctx context.Context, env *cmdutil.Env, namespace string) error {
	if !env.Local {
		return nil
	}
	directory, err := fetchDirectory(ctx, env)
	if home := otherHome(directory, namespace); home != "" {
		return exit.Errorf(exit.Failed, "omit --local, or use the endpoints of cluster "+home,
			"namespace %s is served by cluster %s, so the policy of cluster %s does not apply to it", namespace, home, directory.GetCluster())
	}
	return err
}

// warnOfOtherHomes names the namespaces that a change with --local would affect if this cluster served them. It does
// not refuse, because one policy file may be applied to every cluster.
func warnOfOtherHomes(ctx context.Context, env *cmdutil.Env, current, desired *holdfastv1.Policy) error {
	directory, err := fetchDirectory(ctx, env)
	if directory.GetCluster() == "" {
		return err
	}
	before, beforeErr := policy.Compile(policyproto.FromProto(current))
	after, afterErr := policy.Compile(policyproto.FromProto(desired))
	if err := cmp.Or(beforeErr, afterErr); err != nil {
		return err
	}
	candidates := namedNamespaces(after.Document())
	for _, e := range directory.GetNamespaces() {
		candidates[e.GetNamespace()] = true
	}
	unaffected := map[string][]string{}
	for _, namespace := range slices.Sorted(maps.Keys(candidates)) {
		if home := otherHome(directory, namespace); home != "" && !reflect.DeepEqual(before.Extract(namespace), after.Extract(namespace)) {
			unaffected[home] = append(unaffected[home], namespace)
		}
	}
	for _, home := range slices.Sorted(maps.Keys(unaffected)) {
		names := unaffected[home]
		fmt.Fprintln(env.Stderr, output.Printable(fmt.Sprintf("warning: this change has no effect on %s in cluster %s (%s); repeat it with the endpoints of that cluster",
			output.Pluralize(len(names), "namespace"), home, strings.Join(names[:min(len(names), maxWarnedNamespaces)], ", "))))
	}
	return nil
}

func namedNamespaces(d policy.Document) map[string]bool {
	named := map[string]bool{}
	for _, role := range d.Roles {
		for _, rule := range role.Rules {
			named[rule.Namespace] = true
		}
	}
	for _, quota := range d.Quotas {
		named[quota.Namespace] = true
	}
	for _, rule := range d.Audit {
		named[rule.Namespace] = true
	}
	for _, lock := range d.Locks {
		named[lock.Namespace] = true
	}
	return named
}
