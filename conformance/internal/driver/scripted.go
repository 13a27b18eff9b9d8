package driver

import (
	"errors"
	"fmt"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/proc"
	"github.com/holdfast-dev/holdfast/conformance/internal/wire"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

// hangLimit is the real time after which a scripted driver that has not finished a step is killed.
const hangLimit = 2 * time.Minute

// Scripted is a driver process in scripted mode (see TRANSCRIPTS.md).
type Scripted struct{ process *proc.Process }

// StartScripted launches a driver in scripted mode.
func StartScripted(name string, argv []string) (*Scripted, error) {
	p, err := proc.Start(name, append(argv[:len(argv):len(argv)], "--scripted"), nil, true)
	return &Scripted{p}, err
}

// Perform sends a step and returns what happened until the SDK was idle again.
func (d *Scripted) Perform(step *pb.Step) (*pb.StepResult, error) {
	watchdog := time.AfterFunc(hangLimit, d.process.Kill)
	result := &pb.StepResult{}
	err := wire.Write(d.process.Stdin, step)
	if err == nil {
		err = wire.Read(d.process.Stdout, result)
	}
	switch {
	case !watchdog.Stop():
		err = fmt.Errorf("the driver did not finish a step within %s", hangLimit)
	case err != nil:
		err = fmt.Errorf("%w: %w", ErrExited, err)
	case result.GetError() != "":
		err = errors.New(result.GetError())
	default:
		return result, nil
	}
	d.process.Kill()
	return nil, fmt.Errorf("%w\n%s", err, d.process.LogTail())
}

// Exited reports whether the process has ended, as it has after any error from Perform.
func (d *Scripted) Exited() bool {
	select {
	case <-d.process.Exited():
		return true
	default:
		return false
	}
}

// Kill ends the process.
func (d *Scripted) Kill() { d.process.Kill() }
