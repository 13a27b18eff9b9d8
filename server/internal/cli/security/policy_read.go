package security

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/config/policyfile"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/policy/policyproto"
)

// clusterPolicy is the policy of one cluster.
type clusterPolicy = cmdutil.Answer[*holdfastv1.GetPolicyResponse]

// readPolicies starts its result with the policy at --endpoints.
func readPolicies(ctx context.Context, env *cmdutil.Env) (*cmdutil.Deployment, []clusterPolicy, error) {
	d, err := env.Deployment(ctx)
	if err != nil {
		return nil, nil, err
	}
	policies, err := cmdutil.ReadEach(d, func(c cmdutil.Cluster) (*holdfastv1.GetPolicyResponse, error) {
		return cmdutil.Invoke(ctx, c.Env, true, (*cmdutil.Node).GetPolicy, &holdfastv1.GetPolicyRequest{})
	})
	return d, policies, err
}

// withPolicy returns the answer of a cluster with other contents. The revision is always the current one.
func withPolicy(p clusterPolicy, contents *holdfastv1.Policy) clusterPolicy {
	p.Value = &holdfastv1.GetPolicyResponse{Policy: contents, Revision: p.Value.GetRevision()}
	return p
}

// printEntries prints what pick selects from each cluster's policy. It fails with pick's error if that is all it returns.
func printEntries(ctx context.Context, env *cmdutil.Env, pick func(draft) (policy.Document, error)) error {
	d, policies, err := readPolicies(ctx, env)
	if err != nil {
		return err
	}
	var found []clusterPolicy
	var missing error
	for i, current := range newDrafts(d, policies) {
		if part, err := pick(current); err != nil {
			missing = err
		} else {
			found = append(found, withPolicy(policies[i], policyproto.ToProto(part)))
		}
	}
	if len(found) == 0 {
		return cmp.Or(d.ReadErr(), missing)
	}
	return cmp.Or(printPolicies(env, found, false), d.ReadErr())
}

// printPolicies prints a YAML document for each cluster. With commentOthers, all but the first are comments.
func printPolicies(env *cmdutil.Env, policies []clusterPolicy, commentOthers bool) error {
	if env.Format == output.JSON {
		return printAnswersJSON(env.Stdout, policies)
	}
	var b strings.Builder
	for i, p := range policies {
		text, err := policyfile.Format(p.Value.GetPolicy())
		if err != nil {
			return err
		}
		prefix := ""
		if i > 0 && commentOthers {
			prefix = "#   "
		} else if i > 0 {
			b.WriteString("---\n")
		}
		fmt.Fprintf(&b, "# revision %d%s\n", p.Value.GetRevision(), inCluster(p.Cluster))
		for line := range strings.Lines(string(text)) {
			b.WriteString(prefix + line)
		}
	}
	_, err := fmt.Fprint(env.Stdout, b.String())
	return err
}

// inCluster qualifies a statement in a sharded deployment.
func inCluster(c cmdutil.Cluster) string {
	if c.Name == "" {
		return ""
	}
	return " in cluster " + output.Printable(c.Name)
}
