package story

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// verb is one word of the language.
type verb struct {
	usage string
	actor bool
	least int
	most  int      // -1: any number
	first string   // "$" if the first argument has to be a variable
	opts  []string // name=value, or the name alone
	free  bool     // arguments may look like options
	wants bool     // has an outcome
	maybe bool     // the outcome may be left out
	words []string // outcomes; a reason in capitals is one of a call's
	calls bool     // outcomes are those of a call
	harm  bool     // does harm to servers, so that the case needs its own
}

var (
	acquireOpts = []string{"wait", "deadline", "priority", "lease", "max-hold", "lock-delay", "release-owner",
		"no-reentry", "meta", "parent", "owner"}
	rowWords = []string{"lock", "holder", "waiter", "tombstone", "session", "step", "leader"}
	times    = []string{"wait", "deadline", "lease", "max-hold", "lock-delay", "ttl", "call-timeout",
		"safety-margin", "within", "after", "before", "during", "delay", "late", "for"}
	numbers = []string{"priority", "times", "skip", "attempts", "page"}
)

// verbs is the whole language. The words after the arrow are in CASES.md.
var verbs = map[string]verb{
	"open": {usage: "A: open [ttl=] [call-timeout=] [safety-margin=] [follow-leader=false] [nodes=n1,n2] [namespace=] [tls=] [scheme=]",
		actor: true, opts: []string{"ttl", "call-timeout", "safety-margin", "follow-leader", "nodes", "namespace", "flavor", "tls", "scheme"},
		wants: true, maybe: true, calls: true, words: []string{"ok"}},
	"close": {usage: "A: close -> ok", actor: true, wants: true, calls: true, words: []string{"ok"}},
	"acquire": {usage: "A: acquire NAME[:MODE]... [options] -> granted $h | queued $w | pending $w | REASON", actor: true,
		least: 1, most: -1, opts: acquireOpts, wants: true, calls: true, words: []string{"granted", "queued", "pending"}},
	"try": {usage: "A: try NAME[:MODE]... [options] -> granted $h | HELD", actor: true, least: 1, most: -1,
		opts: acquireOpts, wants: true, calls: true, words: []string{"granted", "pending"}},
	"campaign": {usage: "A: campaign NAME [meta=value] -> granted $h | queued $w", actor: true, least: 1, most: 1,
		opts: []string{"meta", "wait", "deadline"}, wants: true, calls: true, words: []string{"granted", "queued", "pending"}},
	"release": {usage: "A: release $h -> ok", actor: true, least: 1, most: 1, first: "$", opts: []string{"deadline"},
		wants: true, calls: true, words: []string{"ok", "pending"}},
	"resign": {usage: "A: resign $h -> ok", actor: true, least: 1, most: 1, first: "$", wants: true, calls: true,
		words: []string{"ok"}},
	"renew": {usage: "A: renew $h -> ok", actor: true, least: 1, most: 1, first: "$", wants: true, calls: true,
		words: []string{"ok", "pending"}},
	"convert": {usage: "A: convert $h NAME MODE [wait=] [priority=] -> ok | queued $w", actor: true, least: 3, most: 3,
		first: "$", opts: []string{"wait", "priority"}, wants: true, calls: true, words: []string{"ok", "queued", "pending"}},
	"drop": {usage: "A: drop $h NAME -> ok", actor: true, least: 2, most: 2, first: "$", wants: true, calls: true,
		words: []string{"ok"}},
	"check": {usage: "A: check $h -> held | lost | over", actor: true, least: 1, most: 1, first: "$", wants: true,
		words: []string{"held", "lost", "over"}},
	"cancel": {usage: "A: cancel $w", actor: true, least: 1, most: 1, first: "$"},
	"read": {usage: "A: read lock NAME | locks PREFIX | sessions | explain NAME | leader NAME | session -> rows",
		actor: true, least: 1, most: 2, opts: []string{"stale", "page", "times"}, wants: true, calls: true,
		words: append([]string{"ok"}, rowWords...)},
	"watch": {usage: "A: watch PREFIX [cursor=] -> $s", actor: true, most: 1, opts: []string{"cursor"}, wants: true,
		words: []string{"stream"}},
	"observe": {usage: "A: observe NAME -> stream $s", actor: true, least: 1, most: 1, wants: true, words: []string{"stream"}},
	"run":     {usage: "A: run NAME... -> stepped $r", actor: true, least: 1, most: -1, wants: true, words: []string{"stepped"}},
	"proceed": {usage: "A: proceed $r", actor: true, least: 1, most: 1, first: "$"},
	"fence": {usage: "A: fence RESOURCE TOKEN [read] -> ok | STALE", actor: true, least: 2, most: 2, opts: []string{"read"},
		wants: true, calls: true, words: []string{"ok"}},
	"extra": {usage: "A: extra NAME [$h] -> row cell=value", actor: true, least: 1, most: 2, wants: true, calls: true,
		words: []string{"row", "ok"}},
	"sees": {usage: "A: sees $h -> lost | at-risk | ended, or A: sees $s -> event kind=... | leader value=...", actor: true,
		least: 1, most: 1, first: "$", wants: true, words: []string{"lost", "at-risk", "ended", "event", "leader"}},

	"await": {usage: "await $w -> granted $h | ok | REASON [within=] [after=]", least: 1, most: 1, first: "$", wants: true,
		calls: true, words: []string{"granted", "ok", "stepped"}},
	"still": {usage: "still $w during=1s", least: 1, most: 1, first: "$", opts: []string{"during"}},
	"never": {usage: "never lost|at-risk $h during=1s", least: 2, most: 2, opts: []string{"during"}},
	"server": {usage: "server lock NAME | sessions -> rows", least: 1, most: 2, wants: true, words: rowWords,
		opts: []string{"within"}},
	"expect": {usage: "expect X > Y", least: 3, most: 3},
	"note":   {usage: "note $t $a.token", least: 2, most: 2, first: "$"},
	"wait":   {usage: "wait 2s", least: 1, most: 1},
	"clock":  {usage: "clock: after= and since=clock count from here"},
	"look": {usage: "look RESOURCE $h -> accepted | refused", least: 2, most: 2, wants: true,
		words: []string{"accepted", "refused"}},
	"write": {usage: "write RESOURCE $h -> accepted | refused", least: 2, most: 2, wants: true,
		words: []string{"accepted", "refused"}},
	"revoke": {usage: "revoke $h [words]", least: 1, most: 2, first: "$"},
	"end":    {usage: "end session A [words]", least: 2, most: 3},

	"pause":  {usage: "pause A | n1 | leader | followers [for=2s]", least: 1, most: 1, opts: []string{"for"}},
	"resume": {usage: "resume A | n1 | nodes", least: 1, most: 1},
	"kill":   {usage: "kill A | n1 | leader | followers", least: 1, most: 1},
	"flood": {usage: "A: flood N NAME [same] [options]: acquire NAME/1 to NAME/N, or NAME so often", actor: true, least: 2,
		most: 2, opts: append([]string{"same"}, acquireOpts...), wants: true, words: []string{"granted", "queued"}},
	"call": {usage: "call METHOD {json} [node=n1] -> ok $x path=value | REASON", least: 2, most: 2, free: true,
		opts: []string{"node"}, wants: true, calls: true, words: []string{"ok"}},
	"agree":    {usage: "agree [within=]: all nodes have the same state", opts: []string{"within"}},
	"fill":     {usage: "fill n1: its disk takes no more writes", least: 1, most: 1, harm: true},
	"ended":    {usage: "ended n1 [within=]: the node ends by itself", least: 1, most: 1, opts: []string{"within"}, harm: true},
	"restart":  {usage: "restart n1 | nodes", least: 1, most: 1, harm: true},
	"wipe":     {usage: "wipe n1: the node is killed and its data is deleted", least: 1, most: 1, harm: true},
	"swap":     {usage: "swap n1 n2: both are killed, and each gets the data of the other", least: 2, most: 2, harm: true},
	"transfer": {usage: "transfer leadership", least: 1, most: 1, harm: true},
	"cut":      {usage: "cut A [nodes=n1]: its connections break and new ones are refused", least: 1, most: 1, opts: []string{"nodes"}},
	"freeze": {usage: "freeze A [nodes=n1] [streams]: nothing gets through, or nothing that streams tell, and nothing breaks",
		least: 1, most: 1, opts: []string{"nodes", "streams"}},
	"heal": {usage: "heal A", least: 1, most: 1},
	"fault": {usage: "fault A OPERATION lose-request | lose-reply | twice | delay=200ms | answer=REASON [times=] [skip=] [leader=n2]",
		least: 2, most: 3, opts: []string{"delay", "late", "answer", "times", "skip", "leader", "node"}},
	"wire": {usage: "wire A OPERATION -> calls ...", least: 2, most: 2, wants: true, words: []string{"calls"},
		opts: []string{"node", "since", "within"}},
	"quiet": {usage: "quiet A during=1s", least: 1, most: 1, opts: []string{"during"}},
}

// onlyServers are verbs that are harm if what they name is no actor.
var onlyServers = []string{"pause", "kill", "resume"}

// reason is one of a call that failed, or several of which any will do.
var reason = regexp.MustCompile(`^[A-Z][A-Z_]+(\|[A-Z][A-Z_]+)*$`)

func (v verb) checkArgs(args []string) error {
	switch {
	case len(args) < v.least:
		return fmt.Errorf("%d arguments, and at least %d are needed", len(args), v.least)
	case v.most >= 0 && len(args) > v.most:
		return fmt.Errorf("%q is too much", args[v.most])
	case v.first == "$" && !strings.HasPrefix(args[0], "$"):
		return fmt.Errorf("%q is no variable", args[0])
	}
	return nil
}

func (v verb) outcome(word string) bool {
	return slices.Contains(v.words, word) || v.calls && (word == "unavailable" || reason.MatchString(word))
}

func (v verb) outcomes() string {
	text := strings.Join(v.words, ", ")
	if v.calls {
		text += ", unavailable (any reason of that kind), or a reason in capitals"
	}
	return text
}
