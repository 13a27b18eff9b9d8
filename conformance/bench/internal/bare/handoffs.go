package bare

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// A hand-off needs no queue where the order is fixed: a release names its heir, the client as its session and the caller
// as its grant. Once it is committed that caller is sent an event, in an envelope of Connect over HTTP/1.1, which is the
// cheapest stream that there is. All that an entry brings for a client goes in one write.

const envelopeHead = 5 // bytes: flags and length

// inboxes are the streams of events of a node, by their sessions.
type inboxes struct {
	mu  sync.Mutex
	all map[uint64]*inbox
}

type inbox struct {
	heirs []int64
	news  chan struct{}
}

// tell tells the heirs of the releases in an entry.
func (s *inboxes) tell(entry []*waiting) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.all) == 0 {
		return
	}
	for _, w := range entry {
		for _, o := range w.request.GetOperations() {
			if to := s.all[o.GetRelease().GetSessionId()]; to != nil {
				to.heirs = append(to.heirs, o.GetRelease().GetGrantId())
				nudge(to.news)
			}
		}
	}
}

func nudge(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// ServeHTTP streams the events of a session until its client goes.
func (s *inboxes) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	session, err := strconv.ParseUint(r.URL.RawQuery, 10, 64)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	own := &inbox{news: make(chan struct{}, 1)}
	leave := s.open(session, own)
	defer leave()
	event := &v1.EventsResponse{Kind: v1.SessionEventKind_SESSION_EVENT_KIND_OUTCOME, Outcome: v1.Outcome_OUTCOME_GRANTED,
		Grant: &v1.Grant{Token: 1, Depth: 1}, Stamp: &v1.Stamp{Index: 1, TimeMs: 1}}
	var heirs []int64
	var message []byte
	for http.NewResponseController(w).Flush() == nil {
		select {
		case <-own.news:
		case <-r.Context().Done():
			return
		}
		s.mu.Lock()
		heirs, own.heirs = own.heirs, heirs[:0]
		s.mu.Unlock()
		for _, heir := range heirs {
			event.Grant.Id = heir
			message, _ = (proto.MarshalOptions{}).MarshalAppend(append(message[:0], make([]byte, envelopeHead)...), event) // it has no texts
			binary.BigEndian.PutUint32(message[1:], uint32(len(message)-envelopeHead))
			_, _ = w.Write(message) // the flush fails too
		}
	}
}

// open makes an inbox that of its session, until leave.
func (s *inboxes) open(session uint64, own *inbox) (leave func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.all == nil {
		s.all = map[uint64]*inbox{}
	}
	s.all[session] = own
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.all[session] == own {
			delete(s.all, session)
		}
	}
}

// listen begins the stream of a session, and has its events give the callers their turns. Its end is passed to ended.
func listen(ctx context.Context, url string, session uint64, turns []chan struct{}, ended func(error)) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost,
		fmt.Sprintf("%s%s?%d", url, holdfastv1connect.SessionServiceEventsProcedure, session), http.NoBody)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request) //nolint:bodyclose // by who reads it
	if err != nil {
		return err
	}
	go func() {
		defer response.Body.Close()
		ended(fmt.Errorf("events of session %d: %w", session, readEvents(bufio.NewReader(response.Body), turns)))
	}()
	return nil
}

func readEvents(from io.Reader, turns []chan struct{}) error {
	var event v1.EventsResponse
	for message := make([]byte, envelopeHead); ; {
		if _, err := io.ReadFull(from, message[:envelopeHead]); err != nil {
			return err
		}
		size := int(binary.BigEndian.Uint32(message[1:envelopeHead]))
		message = slices.Grow(message[:0], size)[:size]
		if _, err := io.ReadFull(from, message); err != nil {
			return err
		}
		if err := proto.Unmarshal(message, &event); err != nil {
			return err
		}
		nudge(turns[event.GetGrant().GetId()])
	}
}

// HandOffs has the callers of so many clients take turns at so many locks, a number that divides theirs. Who is told that
// it is his turn releases, waits for the answer, and asks again. Rounds of the result are hand-offs.
func (r *Raft) HandOffs(ctx context.Context, clients, callers, locks int, warmUp, duration time.Duration) (load.Result, error) {
	c, err := r.crowds(ctx, clients, callers)
	if err != nil {
		return load.Result{}, err
	}
	return c.handOffs(ctx, locks, warmUp, duration)
}

func (c *crowds) handOffs(ctx context.Context, locks int, warmUp, duration time.Duration) (load.Result, error) {
	ctx, hangUp := context.WithCancelCause(ctx)
	defer hangUp(nil)
	each := len(c.callers[0])
	turns, again := make([]chan struct{}, len(c.all)*each), make([]caller, len(c.all)*each)
	for i := range turns {
		who, heir := &c.callers[i/each][i%each], (i+locks)%len(turns)
		again[i].operation, who.operation, who.other = who.operation, who.other, nil
		release := who.operation.GetRelease()
		release.SessionId, release.GrantId = uint64(heir/each+1), int64(heir)
		if turns[i] = make(chan struct{}, 1); i < locks {
			nudge(turns[i])
		}
	}
	for client := range c.all {
		if err := listen(ctx, c.url, uint64(client+1), turns, hangUp); err != nil {
			return load.Result{}, err
		}
	}
	var first sync.Once
	result := load.Run(ctx, len(turns), warmUp, duration, func(running context.Context, i int) (time.Duration, error) {
		first.Do(func() { // in the end everybody has a turn: to wait for the end as well would cost a select
			context.AfterFunc(running, func() {
				for _, turn := range turns {
					nudge(turn)
				}
			})
		})
		began := time.Now()
		<-turns[i]
		err := c.ask(ctx, i/each, i%each)
		c.all[i/each].submit(ctx, &again[i])
		return time.Since(began), err
	})
	// A turn that is lost is one lock less from then on, and the limit would be too low.
	if err := errors.Join(context.Cause(ctx), result.Err); err != nil {
		return result, err
	}
	if result.Rounds == 0 {
		return result, errors.New("nothing was handed over")
	}
	return result, nil
}
