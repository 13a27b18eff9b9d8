package security

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/config/policyfile"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/policy/policyproto"
	"github.com/holdfast-dev/holdfast/server/internal/policy/slips"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// errPolicyChanged reports that the policy is no longer the one from which a change was derived.
var errPolicyChanged = exit.Errorf(exit.Failed, "review the current policy with: holdfast policy get",
	"someone else has changed the policy since this command read it")

// policyChange is the result of a command that changes the policy.
type policyChange struct {
	Cluster  string `json:"cluster,omitempty"`
	Revision uint64 `json:"revision,string"`
	Applied  bool   `json:"applied"`
	Diff     string `json:"diff"`
}

func addChangeFlags(env *cmdutil.Env, cmd *cobra.Command, dryRun *bool) {
	cmd.Flags().BoolVar(dryRun, "dry-run", false, "print the difference, but change nothing")
	env.AddYesFlag(cmd)
	env.AddLocalFlag(cmd)
}

// draft is a copy of one cluster's policy that a command may edit.
type draft struct {
	*policy.Document
	cluster cmdutil.Cluster
	serves  func(namespace string) bool // true for all if the command covers only one cluster
}

func newDrafts(d *cmdutil.Deployment, policies []clusterPolicy) (drafts []draft) {
	for _, p := range policies {
		drafts = append(drafts, draft{
			new(policyproto.FromProto(p.Value.GetPolicy())), p.Cluster, func(namespace string) bool { return cmdutil.HomeOf(d.Directory, namespace) == p.Name },
		})
	}
	return drafts
}

// maxEditAttempts bounds the attempts of editPolicies. Each one that fails has lost to another writer.
const maxEditAttempts = 100

// editPolicies reads the policies of all clusters, edits them and writes them back. After a concurrent change it
// starts over, and asks again if the edit needs confirmation, so edit must be idempotent.
func editPolicies(ctx context.Context, env *cmdutil.Env, dryRun bool, edit func(*cmdutil.Deployment, []draft) error) error {
	for attempt := 1; ; attempt++ {
		d, policies, err := readPolicies(ctx, env)
		if err != nil {
			return err
		}
		drafts := newDrafts(d, policies)
		if err := edit(d, drafts); err != nil { // what it misses may be in a cluster that was not read
			return cmp.Or(d.Err(exit.From(err).Message+", but the command did not cover", changeHint), err)
		}
		var changes []*change
		for i, p := range policies {
			if !drafts[i].Equal(policyproto.FromProto(p.Value.GetPolicy())) {
				changes = append(changes, &change{current: p, desired: policyproto.ToProto(*drafts[i].Document)})
			}
		}
		if changes == nil { // the write still checks the permission
			changes = []*change{{current: policies[0], desired: policies[0].Value.GetPolicy()}}
		}
		err = applyChanges(ctx, env, d, dryRun, changes)
		if err == nil {
			listMoves(ctx, d, changes)
			return d.Err("the change does not cover", changeHint)
		}
		if !errors.Is(err, errPolicyChanged) || attempt == maxEditAttempts {
			return err
		}
	}
}

const changeHint = "resolve this and repeat the command; to change only the cluster at --endpoints, add --local"

// change replaces the policy of one cluster.
type change struct {
	current  clusterPolicy
	desired  *holdfastv1.Policy
	rollback bool

	diff  string // set by prepare
	shown bool   // diff has been printed
}

// prepare returns what the change takes away.
func (c *change) prepare(ctx context.Context, env *cmdutil.Env) (losses []string, err error) {
	if losses, err = findLosses(ctx, c.current.Env, c.current.Value.GetPolicy(), c.desired); err != nil {
		return nil, err
	}
	// Refuse what the server would, so that a dry run does too.
	before, after := policyproto.FromProto(c.current.Value.GetPolicy()), policyproto.FromProto(c.desired)
	if err := refuseSlips(env, slips.Added(after, before, policyproto.FromProto(c.current.Value.GetPrevious()), c.rollback)); err != nil {
		return nil, err
	}
	for i := range losses {
		if c.current.Name != "" {
			losses[i] = "cluster " + c.current.Name + ": " + losses[i]
		}
	}
	if env.Local {
		if err := warnOfOtherHomes(ctx, env, c.current.Value.GetPolicy(), c.desired); err != nil {
			return nil, err
		}
	}
	c.diff, err = policyfile.Diff(c.current.Value.GetPolicy(), c.desired)
	return losses, err
}

// text returns the difference, unless it has been printed.
func (c *change) text() string {
	switch {
	case c.shown || c.diff == "":
		return ""
	case c.current.Name == "":
		return c.diff
	}
	return "# cluster " + output.Printable(c.current.Name) + "\n" + c.diff
}

// applyChanges asks once for all changes, and makes as many as it can. It records the others in d, unless there is only one.
func applyChanges(ctx context.Context, env *cmdutil.Env, d *cmdutil.Deployment, dryRun bool, changes []*change) error {
	var losses []string
	for _, c := range changes {
		lost, err := c.prepare(ctx, env)
		if err != nil {
			return err
		}
		losses = append(losses, lost...)
	}
	if !dryRun && len(losses) > 0 {
		if err := confirmChanges(ctx, env, changes, losses); err != nil {
			return err
		}
	}
	var conflict error
	for _, c := range changes {
		switch err := c.commit(ctx, env, dryRun); {
		case err == nil:
		case errors.Is(err, errPolicyChanged):
			conflict = err
		case errors.Is(err, context.Canceled), len(changes) == 1 && c.current.Env == env:
			return err
		default:
			d.Fail(c.current.Cluster, err)
		}
	}
	return conflict
}

func confirmChanges(ctx context.Context, env *cmdutil.Env, changes []*change, losses []string) error {
	var revisions []string
	for _, c := range changes {
		if !env.Yes && env.Format == output.Text { // the user needs it to decide
			fmt.Fprint(env.Stdout, c.text())
			c.shown = true
		}
		revisions = append(revisions, fmt.Sprint("revision ", c.current.Value.GetRevision(), " of the policy", inCluster(c.current.Cluster)))
	}
	return env.Confirm(ctx, "remove from "+strings.Join(revisions, " and "), losses...)
}

// commit makes the write conditional on the revision that was read. What is printed and confirmed is
// therefore what is applied, and a retry cannot undo a later change.
func (c *change) commit(ctx context.Context, env *cmdutil.Env, dryRun bool) error {
	result, status := policyChange{Cluster: c.current.Name, Revision: c.current.Value.GetRevision(), Diff: c.diff}, "not applied (dry run)"
	if !dryRun {
		request := &holdfastv1.SetPolicyRequest{Policy: c.desired, Rollback: c.rollback, ExpectedRevision: new(result.Revision)}
		res, err := cmdutil.Invoke(ctx, c.current.Env, true, (*cmdutil.Node).SetPolicy, request)
		if apierror.Detail(err).GetField() == "expected_revision" {
			return errPolicyChanged
		}
		if err != nil {
			return err
		}
		status = "unchanged"
		if res.GetRevision() != result.Revision {
			result.Revision, result.Applied, status = res.GetRevision(), true, "applied"
			noteNewMaxHolds(env, c.current.Value.GetPolicy(), c.desired)
		}
	}
	if env.Format == output.JSON {
		return env.PrintJSON(result)
	}
	_, err := fmt.Fprintf(env.Stdout, "%s%s revision=%d%s\n", c.text(), status, result.Revision, inCluster(c.current.Cluster))
	return err
}

// findLosses lists what a change takes away, and points out if the caller could not undo it.
func findLosses(ctx context.Context, env *cmdutil.Env, current, desired *holdfastv1.Policy) ([]string, error) {
	before, after := policyproto.FromProto(current), policyproto.FromProto(desired)
	next, err := policy.Compile(after)
	if err != nil {
		return nil, exit.Usagef("", "the new policy would be invalid: %v", err)
	}
	losses := before.Losses(next.Document())
	if len(losses) == 0 {
		return nil, nil
	}
	me, err := cmdutil.Invoke(ctx, env, true, (*cmdutil.Node).WhoAmI, &holdfastv1.WhoAmIRequest{})
	if err != nil {
		return nil, err
	}
	if !next.For(me.GetPrincipal(), me.GetGroups()).AllowsCluster(policy.Admin) {
		losses = append(losses, "warning: you ("+me.GetPrincipal()+") will not have the admin action, so only another administrator can undo this")
	}
	return losses, nil
}

// noteNewMaxHolds points out the limits that current holders escape, because they rely on their deadlines (HF-28.5).
func noteNewMaxHolds(env *cmdutil.Env, before, after *holdfastv1.Policy) {
	for _, l := range after.GetLocks() {
		known := slices.ContainsFunc(before.GetLocks(), func(old *holdfastv1.LockPolicy) bool {
			return old.GetNamespace() == l.GetNamespace() && old.GetPrefix() == l.GetPrefix() &&
				old.GetMaxHold() != nil && old.GetMaxHold().AsDuration() <= l.GetMaxHold().AsDuration()
		})
		if l.GetMaxHold() != nil && !known && env.Format == output.Text {
			fmt.Fprintf(env.Stderr, "note: the new max_hold of %s does not apply to current holders; limit them with: holdfast request-release --revoke-after %s\n",
				output.Prefix(l.GetPrefix()), output.Duration(l.GetMaxHold()))
		}
	}
}
