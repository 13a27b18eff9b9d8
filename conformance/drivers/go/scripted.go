//go:build holdfast_scripted

package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/wire"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// serveScript runs the scripted mode (conformance/TRANSCRIPTS.md), and exits at the end of its input.
//
// Each transcript has a synctest bubble, which provides the virtual clock and knows when the SDK is idle.
// Its time stands still while any of its goroutines waits for something outside it, such as the next step. A
// finished transcript is therefore discarded by waiting forever, whatever state its clients are in.
func serveScript() {
	in, out := bufio.NewReader(os.Stdin), os.Stdout
	os.Stdout = os.Stderr // for package testing, without which there are no bubbles
	os.Args = os.Args[:1]
	runtime.GOMAXPROCS(1) // makes the order of goroutines more repeatable
	holdfast.FixJitter()
	testing.Main(nil, []testing.InternalTest{{Name: "Transcripts", F: func(t *testing.T) {
		finished, never := make(chan struct{}), make(chan struct{})
		for first := true; ; first = false {
			go t.Run("", func(t *testing.T) {
				synctest.Test(t, func(*testing.T) {
					if err := newScript().serve(in, out, !first); errors.Is(err, io.EOF) {
						exit(nil)
					} else if err != nil {
						exit(err)
					}
					finished <- struct{}{}
					<-never
				})
			})
			<-finished
		}
	}}}, nil, nil)
}

// script is the state of one transcript.
type script struct {
	driver   *driver
	network  *network
	start    time.Time
	observed chan struct{} // holds a value if observations is not empty

	mu           sync.Mutex
	observations []*pb.Observation // of the current step
	collected    map[string]bool   // by the name of the handle
}

func newScript() *script {
	s := &script{start: time.Now(), observed: make(chan struct{}, 1), collected: map[string]bool{}}
	s.network = &network{observe: s.observe, calls: map[uint64]*call{}}
	s.driver = newDriver(func(r *pb.Report) {
		s.observe(&pb.Observation{Observation: &pb.Observation_Report{Report: r}})
	}, holdfast.WithScript(s.network))
	return s
}

// serve performs steps until it reads a Begin, which the next script answers because its begun is true.
func (s *script) serve(in io.Reader, out io.Writer, begun bool) error {
	if begun {
		if err := wire.Write(out, &pb.StepResult{}); err != nil {
			return err
		}
	}
	for {
		step := &pb.Step{}
		if err := wire.Read(in, step); err != nil || step.GetBegin() != nil {
			return err
		}
		result := &pb.StepResult{}
		if err := s.perform(step); err != nil {
			result.Error = err.Error()
		}
		synctest.Wait()
		result.Observations, result.NowUs = s.takeObservations(), uint64(time.Since(s.start).Microseconds())
		if err := wire.Write(out, result); err != nil {
			return err
		}
	}
}

func (s *script) perform(step *pb.Step) error {
	switch step := step.GetStep().(type) {
	case *pb.Step_Command:
		s.driver.start(step.Command)
	case *pb.Step_Reply:
		s.network.reply(step.Reply)
	case *pb.Step_Advance:
		select {
		case <-s.observed:
		case <-time.After(time.Duration(step.Advance.GetMaxUs()) * time.Microsecond):
		}
	case *pb.Step_Collect:
		return s.collect(step.Collect.GetHandle())
	default:
		return fmt.Errorf("unknown step %T", step)
	}
	return nil
}

func (s *script) collect(name string) error {
	s.driver.mu.Lock()
	h := s.driver.handles[name]
	s.driver.mu.Unlock()
	if h == nil {
		return fmt.Errorf("no handle %s", name)
	}
	s.mu.Lock()
	s.collected[name] = true
	s.mu.Unlock()
	holdfast.Collect(h.Handle)
	return nil
}

func (s *script) observe(o *pb.Observation) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.collected[o.GetReport().GetEvent().GetHandle()] {
		return // the application no longer listens
	}
	select {
	case s.observed <- struct{}{}:
	default:
	}
	s.observations = append(s.observations, o)
}

func (s *script) takeObservations() []*pb.Observation {
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-s.observed:
	default:
	}
	observations := s.observations
	s.observations = nil
	return observations
}
