package security

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/policy/policyfile"
	"github.com/holdfast-dev/holdfast/server/internal/policy/policyproto"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// errPolicyChanged reports that the policy is no longer the one from which a change was derived.
var errPolicyChanged = exit.Errorf(exit.Failed, "review the current policy with: holdfast policy get",
	"someone else has changed the policy since this command read it")

// policyChange is the result of a command that changes the policy.
type policyChange struct {
	Revision uint64 `json:"revision,string"`
	Applied  bool   `json:"applied"`
	Diff     string `json:"diff"`
}

func addChangeFlags(env *cmdutil.Env, cmd *cobra.Command, dryRun *bool) {
	cmd.Flags().BoolVar(dryRun, "dry-run", false, "print the difference, but change nothing")
	env.AddYesFlag(cmd)
}

// maxEditAttempts bounds the attempts of editPolicy. Each one that fails has lost to another writer.
const maxEditAttempts = 100

// editPolicy reads the policy, edits it and writes it back. After a concurrent change it starts over, and asks
// again if the edit needs confirmation.
func editPolicy(ctx context.Context, env *cmdutil.Env, dryRun bool, edit func(*policy.Document) error) error {
	for attempt := 1; ; attempt++ {
		current, err := getPolicy(ctx, env)
		if err != nil {
			return err
		}
		document := policyproto.FromProto(current.GetPolicy())
		if err := edit(&document); err != nil {
			return err
		}
		err = applyPolicy(ctx, env, current, &holdfastv1.SetPolicyRequest{Policy: policyproto.ToProto(document)}, dryRun)
		if !errors.Is(err, errPolicyChanged) || attempt == maxEditAttempts {
			return err
		}
	}
}

// applyPolicy makes the write conditional on the revision of current. What is printed and confirmed is
// therefore what is applied, and a retry cannot undo a later change.
func applyPolicy(ctx context.Context, env *cmdutil.Env, current *holdfastv1.GetPolicyResponse, request *holdfastv1.SetPolicyRequest, dryRun bool) error {
	losses, err := findLosses(ctx, env, current.GetPolicy(), request.GetPolicy())
	if err != nil {
		return err
	}
	if err := refuseAddedSlips(env, current, request); err != nil {
		return err
	}
	difference, err := policyfile.Diff(current.GetPolicy(), request.GetPolicy())
	if err != nil {
		return err
	}
	if err := warnOfOtherHomes(ctx, env, current.GetPolicy(), request.GetPolicy()); err != nil {
		return err
	}
	change, status := policyChange{Revision: current.GetRevision(), Diff: difference}, "not applied (dry run)"
	if !dryRun && len(losses) > 0 {
		if !env.Yes && env.Format == output.Text { // the user needs it to decide
			fmt.Fprint(env.Stdout, difference)
			difference = ""
		}
		if err := env.Confirm(ctx, fmt.Sprint("remove from revision ", change.Revision, " of the policy"), losses...); err != nil {
			return err
		}
	}
	if !dryRun {
		request.ExpectedRevision, status = new(current.GetRevision()), "unchanged"
		res, err := cmdutil.Invoke(ctx, env, true, func(ctx context.Context, n *cmdutil.Node) (*holdfastv1.SetPolicyResponse, error) {
			return n.Auth().SetPolicy(ctx, request)
		})
		if apierror.Detail(err).GetField() == "expected_revision" {
			return errPolicyChanged
		}
		if err != nil {
			return err
		}
		if res.GetRevision() != change.Revision {
			change.Revision, change.Applied, status = res.GetRevision(), true, "applied"
			noteNewMaxHolds(env, current.GetPolicy(), request.GetPolicy())
		}
	}
	if env.Format == output.JSON {
		return json.NewEncoder(env.Stdout).Encode(change)
	}
	_, err = fmt.Fprintf(env.Stdout, "%s%s revision=%d\n", difference, status, change.Revision)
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
	me, err := cmdutil.Invoke(ctx, env, true, func(ctx context.Context, n *cmdutil.Node) (*holdfastv1.WhoAmIResponse, error) {
		return n.Auth().WhoAmI(ctx, &holdfastv1.WhoAmIRequest{})
	})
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
