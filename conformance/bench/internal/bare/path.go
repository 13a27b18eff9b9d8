package bare

import (
	"context"
	"net/http"
	"time"

	"connectrpc.com/connect"
	"github.com/hashicorp/raft"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// path takes batches as the product does, in its messages, and has no locks: whatever has come goes into one
// Raft entry, and when that is committed everybody is granted what he asked for.
type path struct {
	holdfastv1connect.UnimplementedLockServiceHandler
	node    *raft.Raft
	waiting chan *waiting
	inboxes inboxes
}

type waiting struct {
	request *v1.ExecuteRequest
	data    []byte
	done    chan error
}

const (
	entriesInFlight = 2
	entryMost       = 256 << 10 // about
	commitLimit     = 10 * time.Second
)

func newPath(node *raft.Raft) *path {
	p := &path{node: node, waiting: make(chan *waiting, 1024)}
	for range entriesInFlight {
		go p.commit()
	}
	return p
}

// commit puts all that waits into an entry, again and again.
func (p *path) commit() {
	for first := range p.waiting {
		all, data := []*waiting{first}, first.data
		for more := true; more && len(data) < entryMost; {
			select {
			case w := <-p.waiting:
				all, data = append(all, w), append(data, w.data...)
			default:
				more = false
			}
		}
		err := p.node.Apply(data, commitLimit).Error()
		if err == nil {
			p.inboxes.tell(all)
		}
		for _, w := range all {
			w.done <- err
		}
	}
}

func (p *path) Execute(_ context.Context, r *v1.ExecuteRequest) (*v1.ExecuteResponse, error) {
	data, err := proto.Marshal(r)
	if err != nil {
		return nil, err
	}
	w := &waiting{request: r, data: data, done: make(chan error, 1)}
	p.waiting <- w
	if err := <-w.done; err != nil {
		return nil, err
	}
	out := &v1.ExecuteResponse{Results: make([]*v1.OperationResult, len(r.GetOperations()))}
	for i, o := range r.GetOperations() {
		if acquire := o.GetAcquire(); acquire != nil {
			out.Results[i] = new(granted).to(acquire)
		} else {
			out.Results[i] = new(released).answer()
		}
	}
	return out, nil
}

// granted is the answer to an acquire, in one piece of memory.
type granted struct {
	result   v1.OperationResult
	choice   v1.OperationResult_Acquire
	response v1.AcquireResponse
	grant    v1.Grant
	claim    v1.Claim
	claims   [1]*v1.Claim
	stamp    v1.Stamp
}

func (g *granted) to(r *v1.AcquireRequest) *v1.OperationResult {
	g.claim.Name, g.claim.Mode, g.claims[0] = r.GetName(), v1.Mode_MODE_EXCLUSIVE, &g.claim
	g.grant.Id, g.grant.Token, g.grant.Depth, g.grant.Claims = 1, 1, 1, g.claims[:]
	g.stamp.Index, g.stamp.TimeMs = 1, 1
	g.response.Outcome, g.response.Grant, g.response.Stamp = v1.Outcome_OUTCOME_GRANTED, &g.grant, &g.stamp
	g.choice.Acquire, g.result.Result = &g.response, &g.choice
	return &g.result
}

// released is the answer to a release.
type released struct {
	result   v1.OperationResult
	choice   v1.OperationResult_Release
	response v1.ReleaseResponse
	stamp    v1.Stamp
}

func (r *released) answer() *v1.OperationResult {
	r.stamp.Index, r.stamp.TimeMs = 1, 1
	r.response.Stamp = &r.stamp
	r.choice.Release, r.result.Result = &r.response, &r.choice
	return &r.result
}

func (p *path) handler() http.Handler {
	mux := http.NewServeMux()
	mux.Handle(holdfastv1connect.SessionServiceEventsProcedure, &p.inboxes)
	mux.Handle(holdfastv1connect.NewLockServiceHandler(p, connect.WithCompression("gzip", nil, nil)))
	return mux
}
