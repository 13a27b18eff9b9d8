package scenario

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// language has the verbs of cases or of transcripts, by name.
type language map[string]verb

// verb describes the syntax of one kind of step.
type verb struct {
	usage           string
	actor           bool
	minArgs         int
	maxArgs         int      // -1 means unlimited
	firstArg        string   // "$" if the first argument must be a variable
	opts            []string // accepted as name=value or as a bare flag
	rawArgs         bool     // arguments may contain "="
	hasOutcome      bool     // the step takes "-> outcome"
	outcomeOptional bool
	outcomes        []string // valid outcomes other than errors
	canFail         bool     // error reasons are valid outcomes
	disruptsServers bool
}

var (
	acquireOpts = []string{"wait", "deadline", "priority", "lease", "max-hold", "lock-delay", "release-owner",
		"background", "reentrant", "inside", "meta", "parent", "owner", "min-hold", "notify", "declaration", "declares",
		"numbered", "prefer", "items", "cached", "patient"}
	workOpts     = []string{"meta", "linger", "reenter"}
	workOutcomes = []string{"pending", "queued"}
	rowTypes     = []string{"lock", "holder", "waiter", "tombstone", "session", "step", "leader", "candidate"}
	durationOpts = []string{"wait", "deadline", "lease", "max-hold", "lock-delay", "ttl", "call-timeout",
		"safety-margin", "within", "after", "before", "during", "delay-response", "for", "retry-after",
		"min-hold", "revoke-after", "grace", "timeout", "linger", "delay"}
	integerOpts = []string{"priority", "times", "skip", "attempts", "page", "max-grants", "rate", "burst", "permits", "rank", "resize", "epoch"}
)

// verbs defines the language of cases. Keep CASES.md in sync with it.
var verbs = language{
	"open": {usage: "A: open [ttl=] [call-timeout=] [safety-margin=] [follow-leader=false] [nodes=n1,n2] [namespace=] [tls=] [scheme=] [auth=] [direct] [default-meta] " +
		"[trusted-hosts=] [redirect-to=] [dns]",
		actor: true, opts: []string{"ttl", "call-timeout", "safety-margin", "follow-leader", "nodes", "namespace", "tls", "scheme", "auth", "direct", "default-meta",
			"trusted-hosts", "redirect-to", "dns"},
		hasOutcome: true, outcomeOptional: true, canFail: true, outcomes: []string{"ok"}},
	"warm-up": {usage: "A: warm-up", actor: true},
	"close": {usage: "A: close [timeout=] [release] -> ok | pending $c", actor: true, opts: []string{"timeout", "release"},
		hasOutcome: true, canFail: true, outcomes: []string{"ok", "pending"}},
	"revoke-grant": {usage: "A: revoke-grant $h -> ok", actor: true, minArgs: 1, maxArgs: 1, firstArg: "$",
		hasOutcome: true, canFail: true, outcomes: []string{"ok"}},
	"acquire": {usage: "A: acquire NAME[:MODE]... [options] -> granted $h | queued $w | pending $w | REASON", actor: true,
		minArgs: 1, maxArgs: -1, opts: acquireOpts, hasOutcome: true, canFail: true, outcomes: []string{"granted", "queued", "pending"}},
	"try": {usage: "A: try NAME[:MODE]... [options] -> granted $h | HELD", actor: true, minArgs: 1, maxArgs: -1,
		opts: acquireOpts, hasOutcome: true, canFail: true, outcomes: []string{"granted", "pending"}},
	"hit": {usage: "A: hit NAME[:MODE]... -> granted $first; granted $second", actor: true, minArgs: 1, maxArgs: -1,
		hasOutcome: true, outcomes: []string{"granted"}},
	"campaign": {usage: "A: campaign NAME [meta=value] -> granted $h | queued $w", actor: true, minArgs: 1, maxArgs: 1,
		opts: []string{"meta", "wait", "deadline"}, hasOutcome: true, canFail: true, outcomes: []string{"granted", "queued", "pending"}},
	"release": {usage: "A: release $h -> ok", actor: true, minArgs: 1, maxArgs: 1, firstArg: "$", opts: []string{"deadline"},
		hasOutcome: true, canFail: true, outcomes: []string{"ok", "pending"}},
	"resign": {usage: "A: resign $h -> ok", actor: true, minArgs: 1, maxArgs: 1, firstArg: "$", hasOutcome: true, canFail: true,
		outcomes: []string{"ok"}},
	"renew": {usage: "A: renew $h [lease=] [min-hold=] -> ok", actor: true, opts: []string{"lease", "min-hold"},
		minArgs: 1, maxArgs: 1, firstArg: "$", hasOutcome: true, canFail: true,
		outcomes: []string{"ok", "pending"}},
	"convert": {usage: "A: convert $h NAME MODE [wait=] -> ok | queued $w", actor: true, minArgs: 3, maxArgs: 3,
		firstArg: "$", opts: []string{"wait"}, hasOutcome: true, canFail: true, outcomes: []string{"ok", "queued", "pending"}},
	"drop": {usage: "A: drop $h NAME -> ok", actor: true, minArgs: 2, maxArgs: 2, firstArg: "$", hasOutcome: true, canFail: true,
		outcomes: []string{"ok"}},
	"check": {usage: "A: check $h -> held | lost | released", actor: true, minArgs: 1, maxArgs: 1, firstArg: "$", hasOutcome: true,
		outcomes: []string{"held", "lost", "released"}},
	"cancel": {usage: "A: cancel $w", actor: true, minArgs: 1, maxArgs: 1, firstArg: "$"},
	"read": {usage: "A: read lock NAME | locks PREFIX | sessions | explain NAME | leader NAME | candidates NAME | session -> rows",
		actor: true, minArgs: 1, maxArgs: 2, opts: []string{"stale", "page", "times"}, hasOutcome: true, canFail: true,
		outcomes: append([]string{"ok"}, rowTypes...)},
	"watch": {usage: "A: watch PREFIX [cursor=] -> stream $s", actor: true, maxArgs: 1, opts: []string{"cursor"}, hasOutcome: true,
		outcomes: []string{"stream"}},
	"observe": {usage: "A: observe NAME -> stream $s", actor: true, minArgs: 1, maxArgs: 1, hasOutcome: true, outcomes: []string{"stream"}},
	"run":     {usage: "A: run NAME... -> stepped $r", actor: true, minArgs: 1, maxArgs: -1, hasOutcome: true, outcomes: []string{"stepped"}},
	"proceed": {usage: "A: proceed $r [fail]", actor: true, minArgs: 1, maxArgs: 1, firstArg: "$", opts: []string{"fail"}},
	"group": {usage: "A: group NAME PARTITIONS [meta=] [linger=] [reenter=] -> pending $g | queued $g | REASON", actor: true,
		minArgs: 2, maxArgs: 2, opts: workOpts, hasOutcome: true, canFail: true, outcomes: workOutcomes},
	"lead": {usage: "A: lead NAME [meta=] [linger=] [reenter=] -> pending $l | queued $l | REASON", actor: true,
		minArgs: 1, maxArgs: 1, opts: workOpts, hasOutcome: true, canFail: true, outcomes: workOutcomes},
	"under": {usage: "A: under GRANT-SESSION [linger=] [reenter=] -> pending $u | REASON", actor: true,
		minArgs: 1, maxArgs: 1, opts: workOpts, hasOutcome: true, canFail: true, outcomes: workOutcomes},
	"proclaim": {usage: "A: proclaim $h VALUE -> ok", actor: true, minArgs: 2, maxArgs: 2, firstArg: "$",
		hasOutcome: true, canFail: true, outcomes: []string{"ok"}},
	"fence": {usage: "A: fence RESOURCE TOKEN [read] -> ok | STALE", actor: true, minArgs: 2, maxArgs: 2, opts: []string{"read"},
		hasOutcome: true, canFail: true, outcomes: []string{"ok"}},
	"extra": {usage: "A: extra NAME [$h] -> row cell=value", actor: true, minArgs: 1, maxArgs: 2, hasOutcome: true, canFail: true,
		outcomes: []string{"row", "ok"}},
	"sees": {usage: "A: sees $h -> lost | at-risk | ended | release-requested, or A: sees $s -> event kind=... | leader value=... | " +
		"started $p | stopped", actor: true, minArgs: 1, maxArgs: 1, firstArg: "$", hasOutcome: true,
		outcomes: []string{"lost", "at-risk", "ended", "release-requested", "event", "leader", "started", "stopped"}},

	"await": {usage: "await $w -> granted $h | ok | REASON [within=] [after=]", minArgs: 1, maxArgs: 1, firstArg: "$", hasOutcome: true,
		canFail: true, outcomes: []string{"granted", "ok", "stepped"}},
	"blocked": {usage: "blocked $w during=1s", minArgs: 1, maxArgs: 1, firstArg: "$", opts: []string{"during"}},
	"never":   {usage: "never lost|at-risk|release-requested $h during=1s", minArgs: 2, maxArgs: 2, opts: []string{"during"}},
	"server": {usage: "server lock NAME | sessions -> rows", minArgs: 1, maxArgs: 2, hasOutcome: true, outcomes: rowTypes,
		opts: []string{"within"}},
	"expect":      {usage: "expect X > Y", minArgs: 3, maxArgs: 3},
	"set":         {usage: "set $t $a.token", minArgs: 2, maxArgs: 2, firstArg: "$"},
	"wait":        {usage: "wait 2s", minArgs: 1, maxArgs: 1},
	"start-timer": {usage: "start-timer"},
	"load": {usage: "load RESOURCE $h -> accepted | rejected", minArgs: 2, maxArgs: 2, hasOutcome: true,
		outcomes: []string{"accepted", "rejected"}},
	"store": {usage: "store RESOURCE $h -> accepted | rejected", minArgs: 2, maxArgs: 2, hasOutcome: true,
		outcomes: []string{"accepted", "rejected"}},
	"revoke":          {usage: "revoke $h [MESSAGE]", minArgs: 1, maxArgs: 2, firstArg: "$"},
	"request-release": {usage: "request-release $h MESSAGE [revoke-after=]", minArgs: 2, maxArgs: 2, firstArg: "$", opts: []string{"revoke-after"}},
	"move":            {usage: "move main|other [start] [revoke-after=]", minArgs: 1, maxArgs: 1, opts: []string{"start", "revoke-after"}},
	"end":             {usage: "end session A [MESSAGE]", minArgs: 2, maxArgs: 3},

	"pause":  {usage: "pause A | n1 | leader | followers [for=2s]", minArgs: 1, maxArgs: 1, opts: []string{"for"}},
	"resume": {usage: "resume A | n1 | nodes", minArgs: 1, maxArgs: 1},
	"kill":   {usage: "kill A | n1 | leader | followers", minArgs: 1, maxArgs: 1},
	"flood": {usage: "A: flood N NAME [same] [options] -> granted | queued | pending", actor: true, minArgs: 2,
		maxArgs: 2, opts: append([]string{"same"}, acquireOpts...), hasOutcome: true, outcomes: []string{"granted", "queued", "pending"}},
	"call": {usage: "call METHOD {json} [node=n1] -> ok $x path=value | REASON", minArgs: 2, maxArgs: 2, rawArgs: true,
		opts: []string{"node"}, hasOutcome: true, canFail: true, outcomes: []string{"ok"}},
	"converge":   {usage: "converge [within=]", opts: []string{"within"}},
	"fill-disk":  {usage: "fill-disk n1", minArgs: 1, maxArgs: 1, disruptsServers: true},
	"await-exit": {usage: "await-exit n1 [within=]", minArgs: 1, maxArgs: 1, opts: []string{"within"}, disruptsServers: true},
	"restart":    {usage: "restart n1 | nodes", minArgs: 1, maxArgs: 1, disruptsServers: true},
	"recover":    {usage: "recover n1 [grace=]", minArgs: 1, maxArgs: 1, opts: []string{"grace"}, disruptsServers: true},
	"wipe":       {usage: "wipe n1", minArgs: 1, maxArgs: 1, disruptsServers: true},
	"copy-disk":  {usage: "copy-disk n1", minArgs: 1, maxArgs: 1, disruptsServers: true},
	"revert":     {usage: "revert n1", minArgs: 1, maxArgs: 1, disruptsServers: true},
	"swap":       {usage: "swap n1 n2", minArgs: 2, maxArgs: 2, disruptsServers: true},
	"transfer":   {usage: "transfer leadership", minArgs: 1, maxArgs: 1, disruptsServers: true},
	"cut":        {usage: "cut A [nodes=n1]", minArgs: 1, maxArgs: 1, opts: []string{"nodes"}},
	"freeze": {usage: "freeze A [nodes=n1] [streams]",
		minArgs: 1, maxArgs: 1, opts: []string{"nodes", "streams"}},
	"resolve": {usage: "resolve A [nodes=n1] [none]", minArgs: 1, maxArgs: 1, opts: []string{"nodes", "none"}},
	"heal":    {usage: "heal A", minArgs: 1, maxArgs: 1},
	"fault": {usage: "fault A OPERATION drop-request | drop-response | duplicate | delay-response=1s | " +
		"error=REASON [times=] [skip=] [node=] [leader=n2] [retry-after=]",
		minArgs: 2, maxArgs: 3, opts: []string{"delay-response", "error", "times", "skip", "leader", "node", "retry-after"}},
	"clear-faults": {usage: "clear-faults A", minArgs: 1, maxArgs: 1},
	"wire": {usage: "wire A OPERATION -> calls ...", minArgs: 2, maxArgs: 2, hasOutcome: true, outcomes: []string{"calls"},
		opts: []string{"node", "since", "within"}},

	"token": {usage: "token A [ttl=] [other-principal] | token A wrong|malformed", minArgs: 1, maxArgs: 2,
		opts: []string{"ttl", "other-principal"}},
	"revoke-tokens": {usage: "revoke-tokens A [old]", minArgs: 1, maxArgs: 1, opts: []string{"old"}},
	"cert":          {usage: "cert A [ttl=] [key-only]", minArgs: 1, maxArgs: 1, opts: []string{"ttl", "key-only"}},
	"trust":         {usage: "trust A cluster|other", minArgs: 2, maxArgs: 2},
	"allow":         {usage: "allow A [PREFIX...]", minArgs: 1, maxArgs: -1},
	"lock-policy": {usage: "lock-policy A PREFIX [permits=] [resize=] [rank=] [ordering=] [max-hold=]", minArgs: 2, maxArgs: 2,
		opts: []string{"permits", "resize", "rank", "ordering", "max-hold"}},
	"audit": {usage: "audit A PREFIX", minArgs: 2, maxArgs: 2},
	"quota": {usage: "quota A [max-grants=] [rate=] [burst=]", minArgs: 1, maxArgs: 1, opts: []string{"max-grants", "rate", "burst"}},
}

// processVerbs disrupt a driver if their argument is an actor, and the cluster otherwise.
var processVerbs = []string{"pause", "kill", "resume"}

// errorReasons matches an error reason, or several alternatives separated by "|".
var errorReasons = regexp.MustCompile(`^[A-Z][A-Z_]+(\|[A-Z][A-Z_]+)*$`)

func (v verb) checkArgs(args []string) error {
	switch {
	case len(args) < v.minArgs:
		return fmt.Errorf("got %d arguments, want at least %d", len(args), v.minArgs)
	case v.maxArgs >= 0 && len(args) > v.maxArgs:
		return fmt.Errorf("unexpected argument %q", args[v.maxArgs])
	case v.firstArg == "$" && !strings.HasPrefix(args[0], "$"):
		return fmt.Errorf("%q is not a variable", args[0])
	}
	return nil
}

func (v verb) allowsOutcome(word string) bool {
	return slices.Contains(v.outcomes, word) || v.canFail && (word == "unavailable" || errorReasons.MatchString(word))
}

func (v verb) describeOutcomes() string {
	text := strings.Join(v.outcomes, ", ")
	if v.canFail {
		text += ", unavailable, or an upper-case error reason"
	}
	return text
}
