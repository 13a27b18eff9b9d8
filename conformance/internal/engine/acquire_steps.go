package engine

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-dev/holdfast/conformance/internal/scenario"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

// claimOf parses NAME, NAME:MODE or NAME:TAKE/PERMITS.
func claimOf(text string) *pb.Claim {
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

func (ex *execution) acquire(a *actor, s *scenario.Step) error {
	if s.Opt("patient") != "" {
		return ex.acquirePatiently(a, s)
	}
	v := ex.newValue(a, s)
	offset := ex.history.Len()
	if err := ex.sendAcquire(a, v, s); err != nil {
		return err
	}
	return ex.awaitOrBind(a, v, s, offset)
}

// sendAcquire sends an Acquire command without waiting for its result.
func (ex *execution) sendAcquire(a *actor, v *value, s *scenario.Step) error {
	q := &pb.Acquire{Client: a.client, Handle: v.handle, Try: s.Verb == "try", Campaign: s.Verb == "campaign",
		WaitMs: millis(s, "wait"), DeadlineMs: millis(s, "deadline"), LeaseMs: millis(s, "lease"),
		MaxHoldMs: millis(s, "max-hold"), LockDelayMs: millis(s, "lock-delay"),
		ReleaseOwner: s.Opt("release-owner") != "", Background: s.Opt("background") != "", Reentrant: s.Opt("reentrant") != "",
		Metadata: s.Opt("meta"),
		Owner:    s.Opt("owner"), MinHoldMs: millis(s, "min-hold"), NotifyContention: s.Opt("notify") != "", Job: s.Opt("declaration"),
		Items: commaList(s.Opt("items")), Cached: s.Opt("cached") != ""}
	for _, text := range commaList(s.Opt("declares")) {
		q.Declared = append(q.Declared, claimOf(text))
	}
	for option, field := range map[string]*string{"parent": &q.Parent, "inside": &q.Inside} {
		name := s.Opt(option)
		if name == "" {
			continue
		}
		h, err := ex.variable(name)
		if err != nil {
			return err
		}
		if h.actor != a {
			return fmt.Errorf("%s=%s is not a handle of %s", option, name, a.name)
		}
		*field = h.handle
	}
	if text := s.Opt("priority"); text != "" {
		n, err := strconv.ParseInt(text, 10, 32)
		if err != nil {
			return err
		}
		n32 := int32(n)
		q.Priority = &n32
	}
	var preferred []uint32
	for _, text := range commaList(s.Opt("prefer")) {
		slot, err := strconv.ParseUint(text, 10, 32)
		if err != nil {
			return err
		}
		preferred = append(preferred, uint32(slot))
	}
	for _, name := range s.Args {
		c := claimOf(name)
		if c.GetTake() > 0 {
			c.Numbered, c.PreferSlots = s.Opt("numbered") != "", preferred
		}
		q.Claims = append(q.Claims, c)
	}
	v.pending = a.driver.Send(&pb.Command{Line: ex.threadName(a, s.Thread), Action: &pb.Command_Acquire{Acquire: q}})
	return nil
}
