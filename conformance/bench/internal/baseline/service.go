package baseline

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

const (
	entriesInFlight  = 2
	targetEntryBytes = 256 << 10 // the last proposal may take an entry past this size
	applyTimeout     = 10 * time.Second
)

// service implements LockService.Execute without a lock table. It commits each batch through Raft
// and then reports every operation as successful.
type service struct {
	holdfastv1connect.UnimplementedLockServiceHandler
	node      *raft.Raft
	proposals chan *proposal
	events    eventHub
}

// proposal is a batch that is waiting to be committed.
type proposal struct {
	request *v1.ExecuteRequest
	data    []byte // the encoded request
	done    chan error
}

func newService(node *raft.Raft) *service {
	s := &service{node: node, proposals: make(chan *proposal, 1024)}
	s.events.streams = map[uint64]*eventStream{}
	for range entriesInFlight {
		go s.commitLoop()
	}
	return s
}

func (s *service) handler() http.Handler {
	noGzip := connect.WithCompression("gzip", nil, nil)
	mux := http.NewServeMux()
	mux.Handle(holdfastv1connect.NewLockServiceHandler(s, noGzip))
	path, sessions := holdfastv1connect.NewSessionServiceHandler(&s.events, noGzip)
	mux.Handle(path, withManualFlush(sessions))
	return mux
}

// commitLoop repeatedly combines the queued proposals into one Raft entry and commits it.
func (s *service) commitLoop() {
	for first := range s.proposals {
		entry, data := []*proposal{first}, first.data
		for more := true; more && len(data) < targetEntryBytes; {
			select {
			case p := <-s.proposals:
				entry, data = append(entry, p), append(data, p.data...)
			default:
				more = false
			}
		}
		err := s.node.Apply(data, applyTimeout).Error()
		if err == nil {
			s.events.publish(entry)
		}
		for _, p := range entry {
			p.done <- err
		}
	}
}

func (s *service) Execute(_ context.Context, request *v1.ExecuteRequest) (*v1.ExecuteResponse, error) {
	data, err := proto.Marshal(request)
	if err != nil {
		return nil, err
	}
	p := &proposal{request: request, data: data, done: make(chan error, 1)}
	s.proposals <- p
	if err := <-p.done; err != nil {
		return nil, err
	}
	results := make([]*v1.OperationResult, len(request.GetOperations()))
	stamp := &v1.Stamp{Index: 1, TimeMs: 1}
	for i, op := range request.GetOperations() {
		results[i] = successResult(op, stamp)
	}
	return &v1.ExecuteResponse{Results: results}, nil
}

// successResult builds a realistically shaped result for an acquire or a release.
func successResult(op *v1.Operation, stamp *v1.Stamp) *v1.OperationResult {
	acquire := op.GetAcquire()
	if acquire == nil {
		return &v1.OperationResult{Result: &v1.OperationResult_Release{Release: &v1.ReleaseResponse{Stamp: stamp}}}
	}
	claim := &v1.Claim{Name: acquire.GetName(), Mode: v1.Mode_MODE_EXCLUSIVE}
	return &v1.OperationResult{Result: &v1.OperationResult_Acquire{Acquire: &v1.AcquireResponse{
		Outcome: v1.Outcome_OUTCOME_GRANTED,
		Grant:   &v1.Grant{Id: 1, Token: 1, Depth: 1, Claims: []*v1.Claim{claim}},
		Stamp:   stamp,
	}}}
}
