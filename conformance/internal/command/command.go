// Package command translates the actor steps of cases and transcripts into driver commands.
package command

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-dev/holdfast/conformance/internal/scenario"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

// Open returns the options of an open step that do not depend on the network.
func Open(s *scenario.Step, client, flavor string) *pb.Open {
	o := &pb.Open{Client: client, Flavor: flavor, TrustedHosts: s.List("trusted-hosts"),
		TtlMs: millis(s, "ttl"), CallTimeoutMs: millis(s, "call-timeout"), SafetyMarginMs: millis(s, "safety-margin")}
	if text := s.Opt("follow-leader"); text != "" {
		o.FollowLeader = new(text == "true")
	}
	return o
}

// Close translates a close step.
func Close(s *scenario.Step, client string) *pb.Command {
	return &pb.Command{Action: &pb.Command_Close{Close: &pb.Close{Client: client,
		TimeoutMs: millis(s, "timeout"), Release: s.Opt("release") != ""}}}
}

// Acquire translates an acquire, try or campaign step. handleOf returns the handle name of a variable.
func Acquire(s *scenario.Step, client, handle string, handleOf func(variable string) (string, error)) (*pb.Command, error) {
	q := &pb.Acquire{Client: client, Handle: handle, Try: s.Verb == "try", Campaign: s.Verb == "campaign",
		WaitMs: millis(s, "wait"), DeadlineMs: millis(s, "deadline"), LeaseMs: millis(s, "lease"),
		MaxHoldMs: millis(s, "max-hold"), LockDelayMs: millis(s, "lock-delay"), MinHoldMs: millis(s, "min-hold"),
		ReleaseOwner: s.Opt("release-owner") != "", Background: s.Opt("background") != "", Reentrant: s.Opt("reentrant") != "",
		Metadata: s.Opt("meta"), Owner: s.Opt("owner"), NotifyContention: s.Opt("notify") != "", Job: s.Opt("declaration"),
		Items: s.List("items"), Cached: s.Opt("cached") != "", Declared: claims(s.List("declares")), Claims: claims(s.Args)}
	for option, field := range map[string]*string{"parent": &q.Parent, "inside": &q.Inside} {
		if variable := s.Opt(option); variable != "" {
			var err error
			if *field, err = handleOf(variable); err != nil {
				return nil, fmt.Errorf("%s: %w", option, err)
			}
		}
	}
	if text := s.Opt("priority"); text != "" {
		n, err := strconv.ParseInt(text, 10, 32)
		if err != nil {
			return nil, err
		}
		q.Priority = new(int32(n))
	}
	var preferred []uint32
	for _, text := range s.List("prefer") {
		slot, err := strconv.ParseUint(text, 10, 32)
		if err != nil {
			return nil, err
		}
		preferred = append(preferred, uint32(slot))
	}
	for _, c := range q.GetClaims() {
		if c.GetTake() > 0 {
			c.Numbered, c.PreferSlots = s.Opt("numbered") != "", preferred
		}
	}
	return &pb.Command{Line: Line(client, s.Thread), Action: &pb.Command_Acquire{Acquire: q}}, nil
}

// Flood expands a flood step into its acquire steps.
func Flood(s *scenario.Step) ([]*scenario.Step, error) {
	n, err := strconv.Atoi(s.Args[0])
	if err != nil || n < 1 {
		return nil, fmt.Errorf("flood count %q is not a positive integer", s.Args[0])
	}
	steps := make([]*scenario.Step, n)
	for i := range steps {
		step := *s
		step.Verb, step.Args = "acquire", []string{s.Args[1]}
		if s.Opt("same") == "" {
			step.Args[0] += "/" + strconv.Itoa(i+1)
		}
		steps[i] = &step
	}
	return steps, nil
}

// OnHandle translates a release, resign, renew, convert or drop step. line is the one that acquired the handle.
func OnHandle(s *scenario.Step, handle, line string) *pb.Command {
	c := &pb.Command{Line: line}
	switch s.Verb {
	case "release", "resign":
		c.Action = &pb.Command_Release{Release: &pb.Release{Handle: handle, Resign: s.Verb == "resign", DeadlineMs: millis(s, "deadline")}}
	case "renew":
		c.Action = &pb.Command_Renew{Renew: &pb.Renew{Handle: handle, LeaseMs: millis(s, "lease"), MinHoldMs: millis(s, "min-hold")}}
	case "convert":
		c.Action = &pb.Command_Convert{Convert: &pb.Convert{Handle: handle, Name: s.Args[1], Mode: s.Args[2], WaitMs: millis(s, "wait")}}
	case "drop":
		c.Action = &pb.Command_Convert{Convert: &pb.Convert{Handle: handle, Name: s.Args[1]}}
	}
	return c
}

var lookKinds = map[string]pb.LookKind{"lock": pb.LookKind_LOOK_KIND_LOCK, "locks": pb.LookKind_LOOK_KIND_LOCKS,
	"sessions": pb.LookKind_LOOK_KIND_SESSIONS, "explain": pb.LookKind_LOOK_KIND_EXPLAIN,
	"leader": pb.LookKind_LOOK_KIND_LEADER, "session": pb.LookKind_LOOK_KIND_SESSION, "candidates": pb.LookKind_LOOK_KIND_CANDIDATES}

// Look translates a read step.
func Look(s *scenario.Step, client string) (*pb.Look, error) {
	l := &pb.Look{Client: client, Kind: lookKinds[s.Args[0]], Stale: s.Opt("stale") != ""}
	if l.GetKind() == 0 {
		return nil, fmt.Errorf("unknown read type %q: must be one of %s", s.Args[0], strings.Join(slices.Sorted(maps.Keys(lookKinds)), ", "))
	}
	if len(s.Args) > 1 {
		l.Name = s.Args[1]
	}
	if s.Opt("page") != "" {
		l.PageSize = new(uint32(s.Int("page")))
	}
	return l, nil
}

// Watch translates a watch or observe step.
func Watch(s *scenario.Step, client, cursor string) *pb.Command {
	w := &pb.Watch{Client: client, Kind: pb.WatchKind_WATCH_KIND_LOCKS, Cursor: cursor}
	if s.Verb == "observe" {
		w.Kind = pb.WatchKind_WATCH_KIND_LEADERS
	}
	if len(s.Args) > 0 {
		w.Name = s.Args[0]
	}
	return &pb.Command{Action: &pb.Command_Watch{Watch: w}}
}

// Run translates a run step.
func Run(s *scenario.Step, client string) *pb.Command {
	return &pb.Command{Line: Line(client, s.Thread), Action: &pb.Command_Run{Run: &pb.Run{Client: client, Claims: claims(s.Args)}}}
}

var workKinds = map[string]pb.WorkKind{"group": pb.WorkKind_WORK_KIND_GROUP, "lead": pb.WorkKind_WORK_KIND_LEAD,
	"under": pb.WorkKind_WORK_KIND_UNDER}

// Work translates a group, lead or under step. name is its first argument, with the variables replaced.
func Work(s *scenario.Step, client, name string) (*pb.Command, error) {
	w := &pb.Work{Client: client, Kind: workKinds[s.Verb], Name: name, Value: s.Opt("meta"), Reenter: s.Opt("reenter"),
		LingerMs: uint32(scenario.Duration(s.Opt("linger")).Milliseconds())}
	if s.Verb == "group" {
		partitions, err := strconv.ParseUint(s.Args[1], 10, 32)
		if err != nil {
			return nil, err
		}
		w.Partitions = uint32(partitions)
	}
	return &pb.Command{Action: &pb.Command_Work{Work: w}}, nil
}

// Line qualifies the name of a logical thread, because several clients share a driver.
func Line(client, thread string) string {
	if thread == "" {
		return ""
	}
	return client + "@" + thread
}

func claims(texts []string) []*pb.Claim {
	var all []*pb.Claim
	for _, text := range texts {
		all = append(all, claim(text))
	}
	return all
}

// claim parses NAME, NAME:MODE or NAME:TAKE/PERMITS.
func claim(text string) *pb.Claim {
	if name, counts, ok := strings.Cut(text, ":"); ok {
		c := &pb.Claim{Name: name, Mode: "IX"}
		if _, err := fmt.Sscanf(counts, "%d/%d", &c.Take, &c.Permits); err == nil {
			return c
		}
	}
	if i := strings.LastIndexByte(text, ':'); i > 0 && slices.Contains([]string{"X", "S", "IS", "IX", "SIX"}, text[i+1:]) {
		return &pb.Claim{Name: text[:i], Mode: text[i+1:]}
	}
	return &pb.Claim{Name: text, Mode: "X"}
}

func millis(s *scenario.Step, name string) *uint32 {
	text, ok := s.Opts[name]
	if !ok {
		return nil
	}
	return new(uint32(scenario.Duration(text).Milliseconds()))
}
