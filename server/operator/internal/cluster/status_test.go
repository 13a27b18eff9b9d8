package cluster

import (
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/operator/api/v1alpha1"
)

func TestNoQuorumSuggestsARecoveryOnlyIfAllVotersHaveAServer(t *testing.T) {
	for servers, want := range map[string]string{
		"new-unready,new-crashed,new-crashed":                                                 "recovery.step",
		"new-unready,new-unready,new-unready,new-missing,new-missing,new-missing,new-missing": "replicas omits its voter s-6",
	} {
		p := &pass{view: *newView(servers), cluster: &v1alpha1.HoldfastCluster{}}
		p.view.replicas = minServers
		p.reportReady()
		if got := p.cluster.Status.Conditions[0]; got.Reason != "NoQuorum" || !strings.Contains(got.Message, want) {
			t.Errorf("%s: the condition is %+v, want NoQuorum with %q", servers, got, want)
		}
	}
}
