package rpc

import (
	"context"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/journal/history"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
)

// recallTimeout limits the searches of one ListDeadlocks call. The next call continues where it stopped.
const recallTimeout = time.Second

// describeDeadlock converts a report, which has only session IDs, and adds the clients that the table still
// knows. It notes in forgotten where the history has the others (HF-8.5).
func (t *tableView) describeDeadlock(d *view.DeadlockView, forgotten map[*v1.CycleStep]history.Sighting) *v1.Deadlock {
	out := protoconv.Deadlock(d, t.Time())
	for i, step := range out.GetCycle().GetSteps() {
		session := d.Cycle[i].Session
		principal, metadata, known := view.SessionClient(t.Table, session)
		step.Principal, step.SessionMetadata = principal, metadata
		if !known {
			// A victim may never have been queued, but then it held what the previous owner wanted.
			previous := d.Cycle[(i+len(d.Cycle)-1)%len(d.Cycle)]
			forgotten[step] = history.Sighting{
				Namespace: t.filter.Namespace, Names: []string{previous.Name, step.GetName()}, Session: session, At: d.Time,
			}
		}
	}
	return out
}

// recallClients completes a redacted response from the history, newest report first.
func (s adminService) recallClients(ctx context.Context, resp *v1.ListDeadlocksResponse, forgotten map[*v1.CycleStep]history.Sighting) {
	ctx, cancel := context.WithTimeout(ctx, recallTimeout)
	defer cancel()
	for _, d := range resp.GetDeadlocks() {
		for _, step := range d.GetCycle().GetSteps() {
			if step.GetSessionId() == 0 { // hidden
				continue
			}
			if sighting, ok := forgotten[step]; ok && s.History != nil {
				client := s.History.FindClient(ctx, sighting, resp.GetStamp().GetIndex())
				step.Principal, step.SessionMetadata = client.Principal, client.Metadata
			}
			if victim := d.GetVictim(); victim.GetSessionId() == step.GetSessionId() {
				victim.Principal, victim.SessionMetadata = step.GetPrincipal(), step.GetSessionMetadata()
			}
		}
	}
}
