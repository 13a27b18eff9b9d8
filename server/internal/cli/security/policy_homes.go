package security

import (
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

// Each cluster of a sharded deployment has its own policy, and policy commands are not redirected. An entry has no
// effect on a namespace that another cluster serves.

// maxWarnedNamespaces bounds the names in a warning of warnOfOtherHomes.
const maxWarnedNamespaces = 10

// fetchDirectory returns nil if the caller may not read the directory.
func fetchDirectory(ctx context.Context, env *cmdutil.Env) (*holdfastv1.GetDirectoryResponse, error) {
	directory, err := cmdutil.Invoke(ctx, env, true, cmdutil.GetDirectory)
	if cmdutil.IsDenied(err) {
		err = nil
	}
	return directory, err
}

// otherHome returns the home of a namespace if that is known to be another cluster, and otherwise "".
func otherHome(directory *holdfastv1.GetDirectoryResponse, namespace string) string {
	home := directory.GetDirectory()
	for _, e := range directory.GetNamespaces() {
		if e.GetNamespace() == namespace {
			home = e.GetCluster()
		}
	}
	if home == directory.GetCluster() || namespace == "" || namespace == policy.Wildcard {
		return ""
	}
	return home
}

// requireHome fails if another cluster serves a namespace.
func requireHome(ctx context.Context, env *cmdutil.Env, namespace string) error {
	directory, err := fetchDirectory(ctx, env)
	if home := otherHome(directory, namespace); home != "" {
		return exit.Errorf(exit.Failed, "use the endpoints of cluster "+home+", which 'holdfast namespace list' shows",
			"namespace %s is served by cluster %s, so the policy of cluster %s does not apply to it", namespace, home, directory.GetCluster())
	}
	return err
}

// warnOfOtherHomes names the namespaces that a change would affect if this cluster served them. It does not refuse,
// because one policy file may be applied to every cluster.
func warnOfOtherHomes(ctx context.Context, env *cmdutil.Env, current, desired *holdfastv1.Policy) error {
	directory, err := fetchDirectory(ctx, env)
	if directory.GetCluster() == "" {
		return err
	}
	before, invalid := policy.Compile(policyproto.FromProto(current))
	if invalid != nil {
		return invalid
	}
	after, invalid := policy.Compile(policyproto.FromProto(desired))
	if invalid != nil {
		return invalid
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
