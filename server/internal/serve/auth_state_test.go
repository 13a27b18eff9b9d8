package serve

import (
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
)

// HF-15.4
func TestAuthStateIsPublishedAfterChangesAndRestores(t *testing.T) {
	o := newTestObservers(func() {})
	o.authState = &authState{}
	for i, applied := range []raftnode.Applied{
		{Effects: locktable.Effects{Index: 1, Auth: locktable.NewAuthState()}},
		{Effects: locktable.Effects{Index: 2}},
		{Effects: locktable.Effects{Index: 3, Auth: locktable.NewAuthState()}, Restored: true},
	} {
		before, replaced := o.authState.Watch()
		o.Applied(applied)
		select {
		case <-replaced:
			if o.authState.Load() != applied.Effects.Auth {
				t.Errorf("entry %d: the published state is not the new one", i+1)
			}
		default:
			if applied.Effects.Auth != nil || o.authState.Load() != before {
				t.Errorf("entry %d: watchers were not notified", i+1)
			}
		}
	}
}
