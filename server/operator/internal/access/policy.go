package access

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connectproto"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"
	"sigs.k8s.io/controller-runtime/pkg/log"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	api "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/operator/api/v1alpha1"
	"github.com/holdfast-dev/holdfast/server/operator/internal/admin"
)

const (
	// maxNamespaceBytes keeps one team from filling the policy, which has 256 KiB and 1,000 roles.
	maxNamespaceBytes = 8 << 10
	maxPolicyAttempts = 5
	callTimeout       = 15 * time.Second
)

// call repeats a request until it has a response. SetPolicy is conditional and a repeated revocation succeeds
// (HF-15.4). A token whose creation had no response is in no Secret, so the next pass revokes it.
func call[Req, Resp any](ctx context.Context, c *admin.Client, method func(api.AuthServiceClient, context.Context, Req) (Resp, error), req Req) (Resp, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return holdfast.Call(ctx, c.RPCClient, holdfast.CallOptions{Idempotent: true}, func(ctx context.Context, n holdfast.Node) (Resp, error) {
		return method(api.NewAuthServiceClient(n.Client()), ctx, req)
	})
}

// invalidArgument returns the detail of an INVALID_ARGUMENT error, or nil.
func invalidArgument(err error) *v1.Error {
	if failure, ok := errors.AsType[*connect.Error](err); ok {
		for _, detail := range failure.Details() {
			value, _ := connectproto.UnmarshalErrorDetail(detail) // nil for a detail of an unknown type
			if e, ok := value.(*v1.Error); ok && e.GetReason() == v1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT {
				return e
			}
		}
	}
	return nil
}

// updatePolicy sets each claim's applied entry. It writes only if the operator's entries differ, because a
// write replaces the policy that `holdfast policy rollback` would restore.
func (r *Reconciler) updatePolicy(ctx context.Context, c *admin.Client, cluster *v1alpha1.HoldfastCluster, claims []*claim) error {
	for attempt := 1; ; attempt++ {
		current, err := call(ctx, c, api.AuthServiceClient.GetPolicy, &v1.GetPolicyRequest{})
		if err != nil {
			return err
		}
		rest, before := split(current.GetPolicy())
		entries := retained(cluster, claims, before)
		for i := range claims {
			if err := r.admit(ctx, c, rest, claims, entries, i); err != nil {
				return err
			}
		}
		next := join(rest, entries)
		_, after := split(next)
		if len(after) != len(before) || slices.ContainsFunc(after, func(e entry) bool { return !e.equal(find(before, e.id)) }) {
			_, err = call(ctx, c, api.AuthServiceClient.SetPolicy, &v1.SetPolicyRequest{Policy: next, ExpectedRevision: new(current.GetRevision())})
			if invalidArgument(err).GetField() == "expected_revision" && attempt < maxPolicyAttempts {
				continue
			}
			if err != nil {
				return err
			}
			log.FromContext(ctx).Info("updated the policy", "roles", len(after))
		}
		for _, claim := range claims {
			claim.applied = new(find(after, idOf(claim.HoldfastAccess)))
		}
		return nil
	}
}

// retained returns, for each claim, what it may keep even if its spec is refused: the part of its entry that
// the cluster still allows. The entries of resources that no longer exist are not retained.
func retained(cluster *v1alpha1.HoldfastCluster, claims []*claim, current []entry) []entry {
	entries := make([]entry, len(claims))
	for i, c := range claims {
		e := find(current, idOf(c.HoldfastAccess))
		// Another subject means that an earlier resource of the same name left the role behind.
		if !c.deleted() && slices.Contains(e.subjects, principalOf(c.HoldfastAccess)) {
			e.rules = allowedFor(cluster.Spec.Access, c.Namespace).restrict(e.rules)
			entries[i] = e
		}
	}
	return entries
}

// rolePath matches a role's position in the policy, which means nothing to a team.
var rolePath = regexp.MustCompile(`roles\[\d+\]\.`)

// admit replaces entries[i] with what claims[i] asks for, unless the policy could not take that.
func (r *Reconciler) admit(ctx context.Context, c *admin.Client, rest *v1.Policy, claims []*claim, entries []entry, i int) error {
	claim := claims[i]
	if claim.deleted() || claim.problem != nil {
		return nil
	}
	trial := slices.Clone(entries)
	trial[i] = entryOf(claim.HoldfastAccess)
	if !trial[i].equal(entries[i]) {
		size := 0
		for j, e := range trial {
			if claims[j].Namespace == claim.Namespace && len(e.rules) > 0 {
				size += e.size()
			}
		}
		if size > maxNamespaceBytes && trial[i].size() > entries[i].size() {
			claim.fail(refuse(reasonForbidden, "the resources of this Kubernetes namespace would use %d bytes of the policy, and may use %d", size, maxNamespaceBytes))
			return nil
		}
		_, err := call(ctx, c, api.AuthServiceClient.CheckPolicy, &v1.CheckPolicyRequest{Policy: join(rest, trial)})
		if invalid := invalidArgument(err); invalid != nil {
			claim.fail(refuse(reasonInvalid, "%s", rolePath.ReplaceAllString(invalid.GetMessage(), "")))
			return nil
		}
		if err != nil {
			return err
		}
	}
	if err := r.setFinalizer(ctx, claim, controllerutil.AddFinalizer); err != nil {
		claim.fail(unknown(reasonPending, err))
		return nil
	}
	entries[i] = trial[i]
	return nil
}
