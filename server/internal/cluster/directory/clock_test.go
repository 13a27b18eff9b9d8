package directory

import (
	"errors"
	"testing"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

var errClockStepped = errors.New("the clock has stepped")

// HF-31.15
func TestWrongClockNeitherStartsMoveNorRevokes(t *testing.T) {
	w, _ := movedWorld(t)
	req := moveRequest("a", "west")
	req.Revoke = true
	w.sites[hub].clockErr = errClockStepped
	w.refuse(hub, req, errClockStepped.Error())

	w.sites[hub].clockErr = nil
	w.accept(hub, req)
	w.sites[hub].clockErr = errClockStepped
	w.run(req.GetDrainTimeout().AsDuration() + time.Second/2)
	w.wantPhase(v1.MovePhase_MOVE_PHASE_DRAINING)
}

// HF-31.15
func TestWrongClockDelaysTakeoverAndShortensNoTombstone(t *testing.T) {
	w, backups := movedWorld(t)
	w.advance(jobHold + 2*clockMargin)
	w.restore("east", backups["east"])
	w.sites["east"].clockErr = errClockStepped
	w.run(holderTTL + time.Second)
	w.wantHome("a", "east")
	w.checkSettings("a")

	w.sites["east"].down, w.sites[hub].clockErr = true, errClockStepped
	w.accept(hub, forgetRequest("east"))
	w.run(2 * holderTTL)
	w.wantHome("a", "")
	w.wantText(w.status().GetError(), errClockStepped.Error())
	w.sites[hub].clockErr = nil
	w.run(time.Second)
	w.wantHome("a", hub)
}
