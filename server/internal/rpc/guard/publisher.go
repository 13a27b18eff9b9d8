package guard

import (
	"sync/atomic"

	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Publisher publishes the replicated policy and API tokens, so that request handlers can read them
// without locking the table. It is safe for concurrent use. The zero value has the state of a new
// cluster.
type Publisher struct {
	journal.NopConsumer

	current atomic.Pointer[authVersion]
}

type authVersion struct {
	state    *lockcmd.AdmissionState
	replaced chan struct{}
}

// Load returns the state as of the last entry that this node has applied. It is never nil.
func (p *Publisher) Load() *lockcmd.AdmissionState { return p.version().state }

// Watch is like Load, and also returns a channel that is closed once that state has been replaced.
func (p *Publisher) Watch() (*lockcmd.AdmissionState, <-chan struct{}) {
	v := p.version()
	return v.state, v.replaced
}

func (p *Publisher) version() *authVersion {
	if p.current.Load() == nil {
		p.current.CompareAndSwap(nil, &authVersion{lockcmd.NewAdmissionState(), make(chan struct{})})
	}
	return p.current.Load()
}

// Applied publishes the state if the entry changed it.
func (p *Publisher) Applied(e *journal.Entry) {
	if e.Effects.Admission != nil {
		p.publish(e.Effects.Admission)
	}
}

// Restored publishes the state of the snapshot.
func (p *Publisher) Restored(s journal.Snapshot) { p.publish(s.Admission) }

// publish replaces the state and notifies watchers.
func (p *Publisher) publish(state *lockcmd.AdmissionState) {
	if old := p.current.Swap(&authVersion{state, make(chan struct{})}); old != nil {
		close(old.replaced)
	}
}
