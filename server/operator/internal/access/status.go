package access

import (
	"context"
	"fmt"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-dev/holdfast/server/operator/api/v1alpha1"
)

// The reasons of the conditions. docs/guides/operator.md explains them.
const (
	reasonApplied            = "Applied"
	reasonForbidden          = "Forbidden"
	reasonInvalid            = "Invalid"
	reasonSecretConflict     = "SecretConflict"
	reasonSecretNotWritten   = "SecretNotWritten"
	reasonClusterNotFound    = "ClusterNotFound"
	reasonClusterUnavailable = "ClusterUnavailable"
	reasonPending            = "Pending"
	reasonOverridden         = "Overridden"
)

// problem is a Ready condition that is not true.
type problem struct {
	status          metav1.ConditionStatus
	reason, message string
}

func refuse(reason, format string, args ...any) *problem {
	return &problem{metav1.ConditionFalse, reason, fmt.Sprintf(format, args...)}
}

func unknown(reason string, err error) *problem {
	return &problem{metav1.ConditionUnknown, reason, err.Error()}
}

func (r *Reconciler) report(ctx context.Context, cluster *v1alpha1.HoldfastCluster, c *claim) error {
	if c.deleted() && c.withdrawn {
		return nil
	}
	changed := c.DeepCopy()
	status := &changed.Status
	set := func(kind string, value metav1.ConditionStatus, reason, message string) {
		meta.SetStatusCondition(&status.Conditions, metav1.Condition{
			Type: kind, Status: value, Reason: reason, Message: message, ObservedGeneration: c.Generation,
		})
	}
	if p := c.problem; p != nil {
		set(v1alpha1.ConditionReady, p.status, p.reason, p.message)
	} else {
		set(v1alpha1.ConditionReady, metav1.ConditionTrue, reasonApplied, "the role and the Secret are up to date")
	}

	switch {
	case c.Spec.Quota == nil || c.problem != nil:
		meta.RemoveStatusCondition(&status.Conditions, v1alpha1.ConditionQuotaApplied)
	case c.applied.quota == nil:
		set(v1alpha1.ConditionQuotaApplied, metav1.ConditionFalse, reasonOverridden, "the principal has a quota from an administrator or from an older resource")
	default:
		set(v1alpha1.ConditionQuotaApplied, metav1.ConditionTrue, reasonApplied, "the quota applies, within the cluster's default for principals")
	}

	if c.granted() {
		status.Principal = principalOf(c.HoldfastAccess)
		if c.Spec.ServiceAccount != "" {
			status.Audience = cluster.Status.Connection.ServiceAccountAudience
		} else if !c.tokenExpiry.IsZero() {
			status.TokenExpiry = new(metav1.NewTime(c.tokenExpiry).Rfc3339Copy())
		}
	} else if c.applied != nil {
		status.Principal, status.Audience, status.TokenExpiry = "", "", nil
	}

	if equality.Semantic.DeepEqual(changed.Status, c.Status) {
		return nil
	}
	if err := r.Client.Status().Update(ctx, changed); err != nil {
		return err
	}
	c.HoldfastAccess = changed
	return nil
}
