package serve

import (
	"sync/atomic"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
)

// authState publishes the replicated policy and API tokens, so that request handlers can read them
// without locking the table. It is safe for concurrent use. The zero value has the state of a new
// cluster.
type authState struct {
	current atomic.Pointer[authVersion]
}

type authVersion struct {
	state    *locktable.AuthState
	replaced chan struct{}
}

// Load returns the state as of the last entry that this node has applied. It is never nil.
func (a *authState) Load() *locktable.AuthState { return a.version().state }

// Watch is like Load, and also returns a channel that is closed once that state has been replaced.
func (a *authState) Watch() (*locktable.AuthState, <-chan struct{}) {
	v := a.version()
	return v.state, v.replaced
}

func (a *authState) version() *authVersion {
	if a.current.Load() == nil {
		a.current.CompareAndSwap(nil, &authVersion{locktable.NewAuthState(), make(chan struct{})})
	}
	return a.current.Load()
}

// publish replaces the state and notifies watchers.
func (a *authState) publish(state *locktable.AuthState) {
	if old := a.current.Swap(&authVersion{state, make(chan struct{})}); old != nil {
		close(old.replaced)
	}
}
