package locktable_test

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// script interprets one transcript.
type script struct {
	tokenFloor uint64 // 0 keeps the tokens of most transcripts short

	mode    runMode
	tuning  lockcmd.Tuning
	table   locktable.Table // nil until the first entry
	replica locktable.Table // applies the same entries and must have the same hash

	clock      lockcmd.Millis // stamp of the next entry
	index      uint64         // index of the last entry
	opened     lockcmd.SessionID
	principals map[lockcmd.SessionID]string
	deadlines  bool            // print the session deadline with each result
	quiet      bool            // skip mode.afterEntry, to speed up bulk setup
	draft      policy.Document // for the next policy command
	checker    effectChecker
}

func newScript(mode runMode) *script {
	return &script{
		mode:       mode,
		tuning:     lockcmd.DefaultTuning,
		principals: map[lockcmd.SessionID]string{},
		checker:    newEffectChecker(),
	}
}

// block runs the input lines before a "----" separator and returns their output.
func (s *script) block(lines []string) ([]string, error) {
	var out []string
	for len(lines) > 0 {
		line := lines[0]
		lines = lines[1:]
		if verb, _, _ := strings.Cut(line, " "); verb == "batch" {
			end := slices.Index(lines, "end")
			if end < 0 {
				return out, fmt.Errorf("%q has no matching end line", line)
			}
			got, err := s.batch(line, lines[:end])
			if err != nil {
				return out, err
			}
			out = append(out, got...)
			lines = lines[end+1:]
			continue
		}
		got, err := s.line(line)
		if err != nil {
			return out, fmt.Errorf("%q: %w", line, err)
		}
		out = append(out, got...)
	}
	return out, nil
}

// line runs one line that is not a batch.
func (s *script) line(line string) ([]string, error) {
	if rest, ok := strings.CutPrefix(line, "quietly "); ok {
		s.quiet = true
		_, err := s.line(rest)
		s.quiet = false
		return nil, err
	}
	if rest, ok := strings.CutPrefix(line, "for "); ok {
		return s.runLoop(rest)
	}
	in, err := parse(line)
	if err != nil {
		return nil, err
	}
	if out, ok, err := s.runQuery(in); ok || err != nil {
		return out, err
	}
	if in.verb == "advance" {
		stamp, err := s.stamp(in)
		if err != nil {
			return nil, err
		}
		out, err := s.apply(stamp, nil)
		return append([]string{"time " + formatMillis(s.table.Time())}, out...), err
	}
	command, err := s.command(in)
	if err != nil {
		return nil, err
	}
	stamp, err := s.stamp(in)
	if err != nil {
		return nil, err
	}
	if err := in.checkConsumed(); err != nil {
		return nil, err
	}
	return s.apply(stamp, []lockcmd.Command{command})
}

// batch runs the commands between "batch" and "end" in one entry.
func (s *script) batch(first string, lines []string) ([]string, error) {
	in, err := parse(first)
	if err != nil {
		return nil, err
	}
	var commands []lockcmd.Command
	for _, line := range lines {
		in, err := parse(line)
		if err != nil {
			return nil, err
		}
		command, err := s.command(in)
		if err == nil {
			err = in.checkConsumed()
		}
		if err != nil {
			return nil, fmt.Errorf("%q: %w", line, err)
		}
		commands = append(commands, command)
	}
	stamp, err := s.stamp(in)
	if err != nil {
		return nil, err
	}
	if err := in.checkConsumed(); err != nil {
		return nil, err
	}
	return s.apply(stamp, commands)
}

// runLoop runs "for 3..20 LINE" with {i} replaced by the number.
func (s *script) runLoop(rest string) ([]string, error) {
	var from, to int
	span, line, _ := strings.Cut(rest, " ")
	if _, err := fmt.Sscanf(span, "%d..%d", &from, &to); err != nil {
		return nil, err
	}
	var out []string
	for i := from; i <= to; i++ {
		got, err := s.line(strings.ReplaceAll(line, "{i}", fmt.Sprint(i)))
		if err != nil {
			return nil, err
		}
		out = append(out, got...)
	}
	return out, nil
}

// runQuery runs a directive or query. ok is false if the line is neither.
func (s *script) runQuery(in *inputLine) (out []string, ok bool, err error) {
	switch in.verb {
	case "tuning":
		if s.table != nil {
			return nil, true, fmt.Errorf("tuning must precede the first entry")
		}
		s.tokenFloor = uint64(in.number("token-floor", 0))
		s.tuning.BatchWork = int(in.number("batch-work", int64(s.tuning.BatchWork)))
		s.tuning.Steps = int(in.number("steps", int64(s.tuning.Steps)))
		s.tuning.QueueSize = int(in.number("queue-size", int64(s.tuning.QueueSize)))
		s.tuning.PassLimit = int(in.number("pass-limit", int64(s.tuning.PassLimit)))
		s.tuning.DedupEntries = int(in.number("dedup-entries", int64(s.tuning.DedupEntries)))
		s.tuning.RetainedSessions = int(in.number("retained-sessions", int64(s.tuning.RetainedSessions)))
		s.tuning.Tokens = int(in.number("tokens", int64(s.tuning.Tokens)))
		s.tuning.ReservedResults = int(in.number("reserved-results", int64(s.tuning.ReservedResults)))
		s.tuning.MaxResults = int(in.number("max-results", int64(s.tuning.MaxResults)))
	case "allow", "quota", "audit", "lock-policy", "resize", "usage", "tokens":
		out = s.authDirective(in)
	case "show":
		s.deadlines = in.next() == "deadlines"
	case "print":
		for line := range strings.SplitSeq(view.DumpLocks(s.ensureTable()), "\n") {
			if strings.TrimSpace(line) != "" {
				out = append(out, strings.TrimRight(line, " "))
			}
		}
		if out == nil {
			out = []string{"nothing"}
		}
	case "next":
		out = []string{"none"}
		if at, ok := s.ensureTable().NextDeadline(); ok {
			out = []string{formatMillis(at)}
		}
	default:
		if out, ok = s.view(in); !ok {
			return nil, false, nil
		}
	}
	return out, true, in.checkConsumed()
}

// stamp returns the stamp for a line's entry. "advance 5s" and "after=5s" move the script's clock,
// while "stamp=5s" overrides it for one entry.
func (s *script) stamp(in *inputLine) (lockcmd.Millis, error) {
	if in.has("stamp") {
		return in.millis("stamp"), in.err
	}
	if in.verb == "advance" {
		s.clock += parseMillis(in.next(), &in.err)
	}
	s.clock += in.millis("after")
	return s.clock, in.err
}

// ensureTable returns the table, creating and bootstrapping it on first use.
func (s *script) ensureTable() locktable.Table {
	if s.table == nil {
		s.table, s.replica = s.mode.make(s.tuning), s.mode.make(s.tuning)
		boot := []lockcmd.Command{&lockcmd.Bootstrap{ClusterID: "transcript", TokenFloor: s.tokenFloor}}
		if out, err := s.apply(0, boot); err != nil || len(out) != 1 || out[0] != "done" {
			panic(fmt.Sprintf("bootstrap: %v, %v", out, err))
		}
	}
	return s.table
}

// open opens default sessions until the given one exists.
func (s *script) open(number lockcmd.SessionID) error {
	for s.opened < number {
		c := &lockcmd.OpenSession{
			Principal: "alice", Groups: adminGroups, Namespace: lockcmd.DefaultNamespace, TTL: 30_000,
		}
		before := s.opened
		if _, err := s.apply(s.clock, []lockcmd.Command{c}); err != nil {
			return err
		}
		if s.opened == before {
			return fmt.Errorf("cannot open session s%d", before+1)
		}
	}
	return nil
}

// apply applies and checks one entry. It returns a line for each result, followed by the events
// that the results do not imply.
func (s *script) apply(stamp lockcmd.Millis, commands []lockcmd.Command) ([]string, error) {
	s.ensureTable()
	s.index++
	batch := lockcmd.Batch{Index: s.index, Stamp: stamp, Version: s.table.SemanticsVersion(), Commands: commands}
	for _, c := range commands {
		if _, ok := c.(*lockcmd.BeginTerm); ok {
			batch.Version = c.MinVersion()
		}
	}
	before := s.table.Time()
	effects := s.table.Apply(batch)
	s.replica.Apply(batch)
	if err := s.checker.check(batch, before, effects); err != nil {
		return nil, fmt.Errorf("entry %d: %w", s.index, err)
	}
	if !s.quiet {
		var err error
		if s.table, err = s.mode.afterEntry(s.table); err != nil {
			return nil, fmt.Errorf("after entry %d: %w\n%s", s.index, err, view.DumpLocks(s.table))
		}
	}
	if a, b := s.table.Hash(), s.replica.Hash(); a != b {
		return nil, fmt.Errorf("entry %d: replicas diverged with hashes %x and %x", s.index, a, b)
	}
	if got := s.table.Time(); got != effects.Time {
		return nil, fmt.Errorf("entry %d: table time is %d, but effects report %d", s.index, got, effects.Time)
	}

	var out []string
	for i, r := range effects.Results {
		if r.Session > s.opened && r.Outcome != lockcmd.Rejected {
			s.opened = r.Session
			s.principals[r.Session], _ = commands[i].Sender()
		}
		line := formatResult(commands[i], r)
		if s.deadlines && r.Session != 0 {
			line += sessionDeadline(r)
		}
		out = append(out, line)
	}
	for _, e := range effects.Events {
		if !impliedByResult(effects.Results, commands, e) {
			out = append(out, "event: "+formatEvent(e))
		}
	}
	if effects.Backlog {
		out = append(out, "backlog left")
	}
	return out, nil
}
