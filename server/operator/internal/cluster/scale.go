package cluster

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/operator/internal/issuer"
)

// The range of the chart's replicas.
const (
	minServers = 3
	maxServers = 7
)

// nextReplicas returns the number of servers to run now. It differs from the current one by at most one,
// and only when the autopilot has completed the previous change.
func (p *pass) nextReplicas() int32 {
	v, target := &p.view, *p.want.Servers.Spec.Replicas
	switch {
	case !v.bootstrapped && v.set != nil && v.replicas != target && len(v.pods) > 0:
		// The servers are waiting for the number of peers that they were started with.
		return 0
	case p.want.Stopped || v.replicas == 0 || !v.bootstrapped:
		return target
	case v.replicas < target && !v.status.GetHealthy() && !v.anyPodReady():
		// The missing servers may be the voters that the quorum needs.
		return target
	case v.replicas < target && v.outage(v.podName(v.replicas)) == nil:
		return v.replicas + 1
	case v.replicas > target && v.canSpare(v.podName(v.replicas-1)) && v.pods[v.podName(v.replicas)] == nil:
		return v.replicas - 1
	}
	return v.replicas
}

// removeFormerServer removes a member whose pod is gone after scaling in. The autopilot would keep it as a
// learner for 15 minutes, in which the doctor would report it and no new version could be activated.
func (p *pass) removeFormerServer(ctx context.Context) error {
	v := &p.view
	for ordinal := max(v.replicas, *p.want.Servers.Spec.Replicas); ordinal < maxServers && v.status.GetHealthy(); ordinal++ {
		for _, m := range v.status.GetMembers() {
			if name := v.podName(ordinal); m.GetName() != name || m.GetReachable() || m.GetKind() != v1.MemberKind_MEMBER_KIND_REGULAR || v.pods[name] != nil {
				continue
			}
			if inUse, err := p.certificateInUse(ctx); err != nil || !inUse {
				return err
			}
			ctx, cancel := context.WithTimeout(ctx, statusTimeout)
			_, err := v.node.RemoveMember(ctx, &v1.RemoveMemberRequest{NodeId: m.GetNodeId()})
			cancel()
			if err != nil {
				return fmt.Errorf("remove the member %s: %w", m.GetNodeId(), err)
			}
			p.event("Scaling", "removed the member %s", m.GetNodeId())
			return working("Scaling", "removed the member %s", m.GetNodeId())
		}
	}
	return nil
}

// certificateInUse reports whether all servers have loaded the shared certificate. A removal revokes the
// member's certificate unless another uses it (HF-13.9), so during a renewal it could revoke the new one.
func (p *pass) certificateInUse(ctx context.Context) (bool, error) {
	var secret corev1.Secret
	if err := p.Client.Get(ctx, p.key(p.cluster.Status.Connection.TLSSecret), &secret); err != nil {
		return false, err
	}
	certificate, err := issuer.Parse(secret.Data)
	if err != nil {
		return false, err
	}
	for ordinal := range p.view.replicas {
		health := p.view.member(p.view.podName(ordinal)).GetHealth()
		if !health.GetCertificateExpireTime().AsTime().Equal(certificate.Leaf.NotAfter) {
			return false, nil
		}
	}
	return true, nil
}
