package locktable_test

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// inputLine is a parsed transcript line: a verb, positional arguments and named options. Its
// accessors consume what they return.
type inputLine struct {
	verb    string
	args    []string
	options map[string]string
	err     error // first parse error
}

func parse(line string) (*inputLine, error) {
	fields := strings.Fields(line)
	if len(fields) == 0 {
		return nil, errors.New("empty line")
	}
	in := &inputLine{verb: fields[0], options: map[string]string{}}
	for _, field := range fields[1:] {
		name, value, isOption := strings.Cut(field, "=")
		switch _, duplicate := in.options[name]; {
		case !isOption && strings.HasPrefix(field, "no-"), !isOption && slices.Contains([]string{"abandon", "cached", "provisional"}, field):
			in.options[field] = ""
		case !isOption:
			in.args = append(in.args, field)
		case duplicate:
			return nil, fmt.Errorf("duplicate option %s", name)
		default:
			in.options[name] = value
		}
	}
	return in, nil
}

// next consumes a positional argument. It returns "" if none is left.
func (in *inputLine) next() string {
	if len(in.args) == 0 {
		return ""
	}
	arg := in.args[0]
	in.args = in.args[1:]
	return arg
}

func (in *inputLine) has(option string) bool { _, ok := in.options[option]; return ok }

func (in *inputLine) text(option, fallback string) string {
	value, ok := in.options[option]
	delete(in.options, option)
	if !ok {
		return fallback
	}
	return value
}

func (in *inputLine) flag(option string) bool {
	ok := in.has(option)
	delete(in.options, option)
	return ok
}

func (in *inputLine) number(option string, fallback int64) int64 {
	value := in.text(option, "")
	if value == "" {
		return fallback
	}
	n, err := strconv.ParseInt(value, 10, 64)
	in.err = cmp.Or(in.err, err)
	return n
}

func (in *inputLine) millis(option string) lockcmd.Millis {
	value := in.text(option, "")
	if value == "" {
		return 0
	}
	return parseMillis(value, &in.err)
}

// checkConsumed returns an error for an invalid value or an unused argument.
func (in *inputLine) checkConsumed() error {
	if in.err == nil && len(in.args)+len(in.options) > 0 {
		return fmt.Errorf("unexpected arguments %q", append(in.args, slices.Sorted(maps.Keys(in.options))...))
	}
	return in.err
}

func parseMillis(text string, err *error) lockcmd.Millis {
	d, parseErr := time.ParseDuration(text)
	*err = cmp.Or(*err, parseErr)
	return d.Milliseconds()
}

// command converts a line into a lock table command.
func (s *script) command(in *inputLine) (lockcmd.Command, error) {
	c := s.read(in)
	if c == nil {
		return nil, fmt.Errorf("unknown verb %q", in.verb)
	}
	return c, in.err
}

func (s *script) read(in *inputLine) lockcmd.Command {
	switch in.verb {
	case "open":
		in.next() // the session name is only documentation
		principal, groups := s.sender(in, 0)
		return &lockcmd.OpenSession{
			Principal: principal, Groups: groups, Namespace: in.text("ns", lockcmd.DefaultNamespace),
			TTL: cmp.Or(in.millis("ttl"), 30_000), Metadata: in.text("meta", ""), Nonce: in.text("nonce", ""),
		}
	case "renew":
		id := s.session(in, in.next())
		principal, groups := s.sender(in, id)
		return &lockcmd.RenewSession{Principal: principal, Groups: groups, Session: id, Acked: uint64(in.number("acked", 0))}
	case "close":
		id := s.session(in, in.next())
		principal, groups := s.sender(in, id)
		return &lockcmd.CloseSession{
			Principal: principal, Groups: groups, Session: id, Abandon: in.flag("abandon"),
		}
	case "acquire":
		return s.acquire(in)
	case "release":
		caller, _ := s.caller(in)
		return &lockcmd.Release{Caller: caller, Grant: grant(in), Namespace: in.text("ns", ""), WaiveMinHold: in.flag("no-min-hold")}
	case "renew-lease":
		caller, _ := s.caller(in)
		setMetadata := in.has("meta")
		return &lockcmd.Renew{
			Caller: caller, Grant: grant(in), Namespace: in.text("ns", ""), Lease: in.millis("lease"), MinHold: in.millis("min-hold"),
			ShortenAfter: uint64(in.number("shorten-after", 0)), SetMetadata: setMetadata, Metadata: in.text("meta", ""),
		}
	case "convert":
		return s.convert(in)
	case "cancel":
		caller, _ := s.caller(in)
		c := &lockcmd.Cancel{Caller: caller}
		if in.has("nonce") {
			c.Namespace, c.Nonce = in.text("ns", lockcmd.DefaultNamespace), in.text("nonce", "")
		}
		return c
	case "limits":
		d := lockcmd.DefaultLimits
		return &lockcmd.SetLimits{Limits: lockcmd.Limits{
			WaitersPerName:       uint32(in.number("waiters", int64(d.WaitersPerName))),
			GrantsPerSession:     uint32(in.number("grants", int64(d.GrantsPerSession))),
			SessionsPerPrincipal: uint32(in.number("sessions", int64(d.SessionsPerPrincipal))),
		}}
	case "memory":
		return &lockcmd.SetMemoryFull{Full: in.next() == "full"}
	case "capacity":
		return &lockcmd.SetCapacity{Capacity: lockcmd.Capacity{Bytes: uint64(in.number("bytes", 0)), MinShare: uint64(in.number("min-share", 0))}}
	case "semantics":
		return &lockcmd.SetSemantics{Version: uint32(in.parseInt(in.next()))}
	case "term":
		c := &lockcmd.BeginTerm{TokenFloor: uint64(in.number("floor", 0)), GracePeriod: in.millis("grace")}
		if in.text("start", "") == "new" {
			c.StartGrace = lockcmd.GraceOfNewCluster
		}
		return c
	case "bootstrap":
		return &lockcmd.Bootstrap{ClusterID: "second", TokenFloor: uint64(in.number("floor", 0))}
	case "epoch":
		return &lockcmd.Recover{Epoch: uint32(in.parseInt(in.next())), Grace: in.millis("grace")}
	case "shard", "attach", "reconcile", "place":
		return shardingCommand(in)
	}
	return s.adminCommand(in)
}

func (s *script) acquire(in *inputLine) lockcmd.Command {
	caller, owner := s.caller(in)
	c := &lockcmd.Acquire{
		Caller: caller, Owner: owner, Claims: claims(in),
		WaitLimit: in.millis("wait"), Priority: int32(in.number("prio", 0)),
		GrantOptions: lockcmd.GrantOptions{
			Lease: in.millis("lease"), MaxHold: in.millis("max-hold"), LockDelay: in.millis("delay"),
			Metadata: in.text("meta", ""), MinHold: in.millis("min-hold"), NotifyContention: in.text("notify", "") == "contention",
		},
		OnDeadlock: onDeadlock(in), NoReentry: in.flag("no-reentry"),
		Hints: lockcmd.Hints{Cached: in.flag("cached"), Provisional: in.flag("provisional")},
	}
	c.Parents, c.Enclosing = s.grantRefs(in, "in"), s.grantRefs(in, "under")
	if caller.Session == 0 {
		c.Namespace = in.text("ns", lockcmd.DefaultNamespace)
		c.TTL = cmp.Or(in.millis("ttl"), 30_000)
		c.Nonce = in.text("nonce", "")
	}
	return c
}

// convert reads "convert s1 #1 [name] mode"; the mode none drops the name.
func (s *script) convert(in *inputLine) lockcmd.Command {
	caller, _ := s.caller(in)
	c := &lockcmd.Convert{
		Caller: caller, Grant: grant(in), Parents: s.grantRefs(in, "in"), Namespace: in.text("ns", ""),
		WaitLimit: in.millis("wait"), Priority: int32(in.number("prio", 0)), OnDeadlock: onDeadlock(in), Provisional: in.flag("provisional"),
	}
	if len(in.args) == 2 {
		c.Name = in.next()
	}
	switch word := in.next(); {
	case word == "none":
	case isMode(word):
		c.Mode = modes[word]
	default:
		in.err = cmp.Or(in.err, fmt.Errorf("invalid mode %q", word))
	}
	return c
}

// caller reads "s1", "s1/owner" or "-" (sessionless), and the id, acked and principal options.
func (s *script) caller(in *inputLine) (lockcmd.Caller, string) {
	sender, owner, _ := strings.Cut(in.next(), "/")
	c := lockcmd.Caller{
		Request: uint64(in.number("id", 0)), Acked: uint64(in.number("acked", 0)),
	}
	if sender != "-" {
		c.Session = s.session(in, sender)
	}
	c.Principal, c.Groups = s.sender(in, c.Session)
	return c, owner
}

// session reads "s7". For an acquire, it first opens any missing sessions up to s7, unless the name
// ends in "!".
func (s *script) session(in *inputLine, word string) lockcmd.SessionID {
	word, literal := strings.CutSuffix(word, "!")
	id := lockcmd.SessionID(in.parseInt(strings.TrimPrefix(word, "s")))
	if !strings.HasPrefix(word, "s") {
		in.err = cmp.Or(in.err, fmt.Errorf("invalid session %q", word))
	}
	if in.err == nil && in.verb == "acquire" && !literal {
		in.err = s.open(id)
	}
	return id
}

func (s *script) sender(in *inputLine, id lockcmd.SessionID) (principal string, groups []string) {
	return in.sender(cmp.Or(s.principals[id], "alice"))
}

// grant reads "#7", or "#2.7" for epoch 2.
func grant(in *inputLine) lockcmd.GrantID {
	word, ok := strings.CutPrefix(in.next(), "#")
	if !ok {
		in.err = cmp.Or(in.err, errors.New("missing grant ID"))
	}
	epoch, counter, both := strings.Cut(word, ".")
	if !both {
		return lockcmd.GrantID(in.parseInt(word))
	}
	return lockcmd.GrantID((lockcmd.EpochOrigin+in.parseInt(epoch))*1e6 + in.parseInt(counter))
}

func (in *inputLine) parseInt(word string) int64 {
	n, err := strconv.ParseInt(word, 10, 64)
	in.err = cmp.Or(in.err, err)
	return n
}

func (in *inputLine) rest() string {
	text := strings.Join(in.args, " ")
	in.args = nil
	return text
}

var modes = map[string]lockcmd.Mode{
	"IS": lockcmd.IS, "IX": lockcmd.IX, "S": lockcmd.S, "SIX": lockcmd.SIX, "X": lockcmd.X,
}

func isMode(word string) bool { _, ok := modes[word]; return ok }

// claims reads "a S b c IX". The default mode is X.
func claims(in *inputLine) []lockcmd.Claim {
	var all []lockcmd.Claim
	for len(in.args) > 0 {
		claim := lockcmd.Claim{Name: in.next(), Mode: lockcmd.X}
		if len(in.args) > 0 && isMode(in.args[0]) {
			claim.Mode = modes[in.next()]
		}
		if len(in.args) > 0 {
			var take, permits uint32
			if _, err := fmt.Sscanf(in.args[0], "%d/%d", &take, &permits); err == nil {
				claim.Mode, claim.Take, claim.Permits = lockcmd.IX, take, permits
				claim.Slots, claim.Numbered = preferredSlots(in, in.next())
			}
		}
		all = append(all, claim)
	}
	return all
}

// preferredSlots reads the end of a word such as "2/5#0+3".
func preferredSlots(in *inputLine, word string) (_ lockcmd.Slots, numbered bool) {
	_, list, numbered := strings.Cut(word, "#")
	var slots []uint32
	for _, slot := range strings.FieldsFunc(list, func(r rune) bool { return r == '+' }) {
		slots = append(slots, uint32(in.parseInt(slot)))
	}
	return lockcmd.NewSlots(slots...), numbered
}

func onDeadlock(in *inputLine) lockcmd.DeadlockAction {
	if in.text("deadlock", "abort") == "release" {
		return lockcmd.ReleaseOwner
	}
	return lockcmd.AbortWait
}

// grantRefs reads an option such as "in=#1,s2#5".
func (s *script) grantRefs(in *inputLine, option string) (refs []lockcmd.GrantRef) {
	for _, ref := range strings.FieldsFunc(in.text(option, ""), func(r rune) bool { return r == ',' }) {
		session, id, _ := strings.Cut(ref, "#")
		parent := lockcmd.GrantRef{Grant: lockcmd.GrantID(in.parseInt(id))}
		if session != "" {
			parent.Session = s.session(in, session)
		}
		refs = append(refs, parent)
	}
	return refs
}
