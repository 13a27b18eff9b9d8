package chaos

import (
	"encoding/json"
	"errors"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/blackbox"
	"github.com/holdfast-dev/holdfast/conformance/check"
	"github.com/holdfast-dev/holdfast/conformance/model"
)

// verdict is what came of a round.
type verdict struct {
	summary  check.Summary
	plain    int // operations that Porcupine has judged
	leaders  int // changes of leader
	attempts []check.Attempt
}

// judge holds what the clients were told against the log that the nodes have on their disks. Its nodes do
// not run any more.
func (r *round) judge(committed uint64) (v verdict, err error) {
	history := check.History{Tuning: check.DefaultTuning, ServerRetries: true}
	history.Attempts, history.OutcomeEvents = r.told()
	if history.Log, v.leaders, err = r.log(committed); err != nil {
		return v, err
	}
	date(history)
	v.attempts = history.Attempts
	v.summary, v.plain, err = examine(history, r.config)
	return v, err
}

// examine has both checks look at a history. One that is refused is left beside the data of the nodes, as JSON:
// what clients were told is nowhere else, nor are the entries of disks that were thrown away.
func examine(history check.History, config Config) (summary check.Summary, plain int, err error) {
	if summary, err = check.Verify(history); err == nil {
		plain, err = blackbox.Check(plainOf(history), config.Pictures)
	}
	if err != nil {
		text, failure := json.Marshal(history)
		err = errors.Join(err, failure, os.WriteFile(filepath.Join(config.Dir, "history.json"), text, 0o600))
	}
	return summary, plain, err
}

// told is all that clients have told, those that were killed too.
func (r *round) told() (attempts []check.Attempt, outcomes []check.OutcomeEvent) {
	end := now()
	for _, c := range r.clients {
		c.mu.Lock()
		for _, id := range slices.Sorted(maps.Keys(c.calls)) {
			for _, a := range c.calls[id].Attempts {
				if a.Return == 0 {
					a.Return = end // it never returned
				}
				attempts = append(attempts, a)
			}
		}
		for _, h := range c.heard {
			outcomes = append(outcomes, check.OutcomeEvent{Client: c.name, Session: h.Session, Request: h.Request, Return: h.At,
				Result: h.Seen.Result})
		}
		c.mu.Unlock()
	}
	return attempts, outcomes
}

// date says of each entry when it had been applied at the latest: when an answer came from it or a later
// one.
func date(h check.History) {
	first := map[uint64]time.Duration{}
	for _, a := range h.Attempts {
		if a.Status == check.Completed {
			t, ok := first[a.Result.At.Entry]
			if !ok || a.Return < t {
				first[a.Result.At.Entry] = a.Return
			}
		}
	}
	latest := time.Duration(math.MaxInt64)
	for i, e := range slices.Backward(h.Log) {
		if t, ok := first[e.Index]; ok {
			latest = min(latest, t)
		}
		h.Log[i].Applied = latest
	}
}

// plainOf takes from a history what concerns the locks that Porcupine understands. An outcome that came
// by an event counts as an answer to the request, and so does a grant that a Cancel came too late for.
func plainOf(h check.History) check.History {
	of := check.History{}
	commands, grants := map[[2]uint64]model.Command{}, map[int64]bool{}
	for _, a := range h.Attempts {
		c := a.Command
		if c.Kind == "Acquire" && plainClaims(c) {
			commands[[2]uint64{c.Session, c.Request}] = c
			grants[a.Result.Grant.ID] = true
		}
	}
	tell := func(session, request uint64, told check.Attempt) {
		if c, ok := commands[[2]uint64{session, request}]; ok {
			grants[told.Result.Grant.ID] = true
			told.Command, told.Status = c, check.Completed
			of.Attempts = append(of.Attempts, told)
		}
	}
	for _, heard := range h.OutcomeEvents {
		tell(heard.Session, heard.Request, check.Attempt{Client: heard.Client, Call: heard.Return, Return: heard.Return,
			Result: heard.Result})
	}
	for _, a := range h.Attempts {
		if a.Command.Kind == "Cancel" && a.Result.Grant.ID != 0 {
			tell(a.Command.Session, a.Command.Request, a)
		}
	}
	for _, a := range h.Attempts {
		switch c := a.Command; c.Kind {
		case "Acquire":
			if !plainClaims(c) {
				continue
			}
		case "Release":
			if c.Grant == 0 || !grants[c.Grant] {
				continue
			}
		case "OpenSession", "RenewSession", "CloseSession":
		default:
			continue
		}
		of.Attempts = append(of.Attempts, a)
	}
	return of
}

func plainClaims(c model.Command) bool {
	return len(c.Claims) == 1 && (c.Claims[0].Name == "p" || c.Claims[0].Name == "q")
}
