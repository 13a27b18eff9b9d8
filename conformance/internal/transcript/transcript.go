// Package transcript runs a transcript against a scripted driver (see TRANSCRIPTS.md). The driver and the
// scripted cluster alternate on one virtual clock, so the speed of the machine cannot change a result.
package transcript

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/match"
	"github.com/holdfast-dev/holdfast/conformance/internal/scenario"
	"github.com/holdfast-dev/holdfast/conformance/internal/scripted"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

// maxStepsPerInstant detects an SDK that sends requests without end and without a delay.
const maxStepsPerInstant = 20_000

// ErrUnsupported indicates that the flavor's API cannot express a step.
var ErrUnsupported = errors.New("not supported by this flavor")

// Driver performs the steps of the scripted driver protocol.
type Driver interface {
	Perform(*pb.Step) (*pb.StepResult, error)
}

// execution is the state of one run of a transcript.
type execution struct {
	driver  Driver
	flavor  string
	cluster *scripted.Cluster
	dir     string // has the token files

	opened     map[string]bool // by actor
	commands   []*sdkCall      // a command's ID is its index plus 1
	vars       map[string]variable
	expected   map[*scripted.Message]bool // each message can satisfy only one expect step
	timerStart time.Duration
	timerIndex int // number of messages before start-timer
	steps      int // performed since the clock last moved
	log        []string
}

// sdkCall is a command, with its result and its notifications.
type sdkCall struct {
	id           uint64
	step         *scenario.Step
	line         string
	handle       string // name of the handle that it acquires
	result       *pb.Result
	finishedAt   time.Duration
	state        *pb.Handle
	events       []*event
	lossExpected bool
}

type event struct {
	*pb.Event
	at   time.Duration
	used bool
}

// Hello asks a driver for its flavors and features.
func Hello(d Driver) (*pb.Driver, error) {
	ex := newExecution(d, "")
	if err := ex.perform(begin()); err != nil {
		return nil, err
	}
	c, err := ex.start(nil, &pb.Command{Action: &pb.Command_Hello{Hello: &pb.Hello{}}})
	if err == nil && len(c.result.GetDriver().GetFlavors()) == 0 {
		err = errors.New("the driver declared no flavors in its response to Hello")
	}
	return c.result.GetDriver(), err
}

// Run executes a transcript with one flavor of an SDK. It returns a log of the steps, messages and results.
func Run(d Driver, t *scenario.Case, flavor string) (log []string, err error) {
	ex := newExecution(d, flavor)
	if ex.dir, err = os.MkdirTemp("", "holdfast-transcript-"); err != nil {
		return nil, err
	}
	defer os.RemoveAll(ex.dir)
	if err := ex.perform(begin()); err != nil {
		return nil, err
	}
	for _, s := range t.Steps {
		ex.logf("%s", s.Text)
		if err = ex.step(s); err == nil {
			err = ex.deliverReplies()
		}
		if err != nil {
			return ex.log, fmt.Errorf("%s:%d: %s: %w", t.File, s.Line, s.Text, err)
		}
	}
	return ex.log, errors.Join(ex.cluster.CheckRules(), ex.checkLosses(t))
}

func begin() *pb.Step { return &pb.Step{Step: &pb.Step_Begin{Begin: &pb.Begin{}}} }

func newExecution(d Driver, flavor string) *execution {
	return &execution{driver: d, flavor: flavor, cluster: scripted.New(), opened: map[string]bool{},
		vars: map[string]variable{}, expected: map[*scripted.Message]bool{}}
}

// checkLosses fails if a handle was lost, and no step expected that.
func (ex *execution) checkLosses(t *scenario.Case) error {
	for _, c := range ex.commands {
		for _, e := range c.events {
			if e.GetKind() == pb.EventKind_EVENT_KIND_LOST && !c.lossExpected && !t.Allows("lost-handles") {
				return fmt.Errorf("the handle of %q was lost unexpectedly at %s, as %s", c.step.Text, e.at, e.GetLost())
			}
		}
	}
	return nil
}

// start sends a command, and lets the SDK and the cluster respond to each other until both are idle.
func (ex *execution) start(s *scenario.Step, command *pb.Command) (*sdkCall, error) {
	c := &sdkCall{id: uint64(len(ex.commands) + 1), step: s, line: command.GetLine(), handle: command.GetAcquire().GetHandle()}
	command.Id = c.id
	ex.commands = append(ex.commands, c)
	if err := ex.perform(&pb.Step{Step: &pb.Step_Command{Command: command}}); err != nil {
		return c, err
	}
	return c, ex.deliverReplies()
}

func (ex *execution) deliverReplies() error {
	for r := ex.cluster.NextReply(); r != nil; r = ex.cluster.NextReply() {
		ex.logf("    <- %s", ex.cluster.Describe(r))
		if err := ex.perform(&pb.Step{Step: &pb.Step_Reply{Reply: r}}); err != nil {
			return err
		}
	}
	return nil
}

// perform sends one step to the driver, and records what the SDK did.
func (ex *execution) perform(step *pb.Step) error {
	result, err := ex.driver.Perform(step)
	if err != nil {
		return err
	}
	elapsed := time.Duration(result.GetNowUs())*time.Microsecond - ex.cluster.Now()
	if limit := time.Duration(step.GetAdvance().GetMaxUs()) * time.Microsecond; elapsed < 0 || elapsed > limit {
		return fmt.Errorf("the driver's clock moved by %s, want at most %s", elapsed, limit)
	}
	ex.steps++
	if elapsed > 0 {
		ex.steps = 0
		ex.cluster.SetTime(ex.cluster.Now() + elapsed)
	}
	if ex.steps > maxStepsPerInstant {
		return errors.New("the SDK is in a loop that lets no time pass")
	}
	// An SDK's threads send the calls of one step in any order, which must not decide the order of the replies.
	observations := slices.SortedStableFunc(slices.Values(result.GetObservations()), func(a, b *pb.Observation) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.GetSent().GetNode(), b.GetSent().GetNode()),
			cmp.Compare(a.GetSent().GetMethod(), b.GetSent().GetMethod()))
	})
	for _, o := range observations {
		if err := ex.observe(o); err != nil {
			return err
		}
	}
	return nil
}

// rank puts the start of an event stream before other calls, and all calls before their cancellations and results.
func rank(o *pb.Observation) int {
	switch {
	case strings.HasSuffix(o.GetSent().GetMethod(), "/Events"):
		return 0
	case o.GetSent() != nil:
		return 1
	}
	return 2
}

func (ex *execution) observe(o *pb.Observation) error {
	switch o := o.GetObservation().(type) {
	case *pb.Observation_Sent:
		first := len(ex.cluster.Messages)
		err := ex.cluster.Receive(o.Sent)
		for _, m := range ex.cluster.Messages[first:] {
			ex.logf("    -> %s", m)
		}
		return err
	case *pb.Observation_Cancelled:
		ex.logf("    -> call %d: cancelled", o.Cancelled)
		ex.cluster.Cancel(o.Cancelled)
	case *pb.Observation_Report:
		if e := o.Report.GetEvent(); e != nil {
			return ex.recordEvent(e)
		}
		return ex.recordResult(o.Report.GetResult())
	}
	return nil
}

func (ex *execution) recordResult(r *pb.Result) error {
	id := r.GetCommand()
	if id == 0 || id > uint64(len(ex.commands)) || ex.commands[id-1].result != nil {
		return fmt.Errorf("result for unknown or already completed command %d", id)
	}
	c := ex.commands[id-1]
	c.result, c.finishedAt, c.state = r, ex.cluster.Now(), r.GetHandle()
	if c.step != nil {
		ex.logf("    result of %s: %s", c.step.Verb, match.ResultText(r))
	}
	return nil
}

func (ex *execution) recordEvent(e *pb.Event) error {
	for _, c := range ex.commands {
		if c.id == e.GetCommand() || e.GetCommand() == 0 && c.handle != "" && c.handle == e.GetHandle() {
			ex.logf("    event of %s: %s %s%s", c.step.Verb, e.GetKind(), e.GetLost(), match.RowText(e.GetRow()))
			c.events = append(c.events, &event{Event: e, at: ex.cluster.Now()})
			return nil
		}
	}
	return fmt.Errorf("event for an unknown handle or command: %v", e)
}

func (ex *execution) logf(format string, args ...any) {
	ex.log = append(ex.log, fmt.Sprintf("%8.3fs  ", ex.cluster.Now().Seconds())+fmt.Sprintf(format, args...))
}
