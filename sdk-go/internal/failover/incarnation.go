package failover

import (
	"net/http"
	"strconv"
	"sync"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// Incarnation tracks the cluster that a client uses and the highest epoch that it has seen there
// (HF-11.20). The zero value is ready, and its methods are safe for concurrent use.
type Incarnation struct {
	mu        sync.Mutex
	clusterID string            // empty until Pin
	epochs    map[string]uint32 // by cluster ID, because probes may reach other clusters before Pin
}

// Pin selects the client's cluster, unless one has been selected already.
func (i *Incarnation) Pin(clusterID string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.clusterID == "" {
		i.clusterID = clusterID
	}
}

// Observe records the epoch of a response, and reports whether it raised that of the client.
func (i *Incarnation) Observe(ref *v1.ClusterRef) (raised bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	id := ref.GetClusterId()
	if known, ok := i.epochs[id]; id == "" || ok && known >= ref.GetEpoch() {
		return false
	}
	if i.epochs == nil {
		i.epochs = map[string]uint32{}
	}
	before := i.epochLocked()
	i.epochs[id] = ref.GetEpoch()
	return i.epochLocked() > before
}

// Current returns the pinned cluster and its epoch. Before Pin, the ID is empty, and the epoch is 0
// unless all responses came from one cluster.
func (i *Incarnation) Current() (clusterID string, epoch uint32) {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.clusterID, i.epochLocked()
}

func (i *Incarnation) epochLocked() uint32 {
	if i.clusterID == "" && len(i.epochs) == 1 {
		for _, epoch := range i.epochs {
			return epoch
		}
	}
	return i.epochs[i.clusterID]
}

// SetHeader makes nodes of earlier epochs reject a request (HF-11.21).
func (i *Incarnation) SetHeader(header http.Header) {
	if _, epoch := i.Current(); epoch > 0 {
		header.Set("Holdfast-Min-Epoch", strconv.FormatUint(uint64(epoch), 10))
	}
}
