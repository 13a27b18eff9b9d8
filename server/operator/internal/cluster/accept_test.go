package cluster

import (
	"context"
	"errors"
	"testing"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/holdfast-dev/holdfast/server/operator/api/v1alpha1"
	"github.com/holdfast-dev/holdfast/server/operator/internal/admin"
	"github.com/holdfast-dev/holdfast/server/operator/internal/chart"
)

type noSecrets struct{ client.Reader }

func (noSecrets) Get(context.Context, client.ObjectKey, client.Object, ...client.GetOption) error {
	return errors.New("not found")
}

func TestConnectionIsCheckedWhileNoServerResponds(t *testing.T) {
	for _, c := range []struct {
		name, servers, clusterID string
		stop, rejected           bool
	}{
		{name: "outage", servers: "new-crashed,new-crashed,new-crashed", clusterID: "c", rejected: true},
		{name: "first install", servers: "new-unready,new-unready,new-unready"},
		{name: "stopping", servers: "new,new,new", clusterID: "c", stop: true},
		{name: "stopped", servers: "new-missing,new-missing,new-missing", clusterID: "c"},
	} {
		status := v1alpha1.HoldfastClusterStatus{ClusterID: c.clusterID, Connection: &v1alpha1.Connection{TLSSecret: "previous"}}
		p := &pass{
			Reconciler: &Reconciler{Connector: admin.Connector{Secrets: noSecrets{}}},
			cluster:    &v1alpha1.HoldfastCluster{Status: status}, view: view{pods: newView(c.servers).pods},
		}
		if err := p.checkConnection(t.Context(), &chart.Release{Stopped: c.stop}); (err != nil) != c.rejected {
			t.Errorf("%s: the error is %v, want a rejection: %t", c.name, err, c.rejected)
		}
	}
}
