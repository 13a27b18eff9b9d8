package engine

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/match"
	"github.com/holdfast-dev/holdfast/conformance/internal/scenario"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

// checkResult compares a driver's result with the expectation of a step.
func (ex *execution) checkResult(a *actor, r *pb.Result, took time.Duration, wants []scenario.Want) error {
	w := wants[0]
	if r == nil {
		return errors.New("driver exited: " + a.driver.LogTail())
	}
	if r.GetReason() == "UNSUPPORTED" {
		return UnsupportedError{a.variant}
	}
	if a.identity != nil && a.identity.revealedIn(r.GetMessage()) {
		return errors.New("the error message contains a token")
	}
	return cmp.Or(match.Result(r, wants, ex.resolve), ex.checkTiming(took, w.Conds))
}

func (ex *execution) checkTiming(took time.Duration, conds map[string]string) error {
	if text, ok := conds["after"]; ok && took < scenario.Duration(text)-clockResolution {
		return fmt.Errorf("took %s, want at least %s", round(took), text)
	}
	if text, ok := conds["within"]; ok && took > ex.scaled(scenario.Duration(text)) {
		return fmt.Errorf("took %s, want at most %s", round(took), ex.scaled(scenario.Duration(text)))
	}
	return nil
}

func round(d time.Duration) time.Duration { return d.Round(time.Millisecond / 10) }
