package scenario

import (
	"maps"
	"slices"
)

// responses are what the scripted cluster can do with a message, apart from outcomes and errors.
var responses = []string{"ok", "granted", "queued", "hold", "refuse", "reset", "end"}

// transcriptVerbs defines the language of transcripts. Keep TRANSCRIPTS.md in sync with it.
var transcriptVerbs = withActorVerbs(language{
	"open": {usage: "A: open [ttl=] [call-timeout=] [safety-margin=] [follow-leader=false] [nodes=n1,n2] [https] [auth=] [trusted-hosts=]",
		actor: true, opts: []string{"ttl", "call-timeout", "safety-margin", "follow-leader", "nodes", "https", "auth", "trusted-hosts"},
		hasOutcome: true, outcomeOptional: true, canFail: true, outcomes: []string{"ok"}},
	"collect": {usage: "A: collect $h", actor: true, minArgs: 1, maxArgs: 1, firstArg: "$"},

	"await": {usage: "await $c -> granted $h | ok | rows | REASON, or await $m -> cancelled", minArgs: 1, maxArgs: 1, firstArg: "$",
		hasOutcome: true, canFail: true, outcomes: append([]string{"granted", "ok", "cancelled"}, rowTypes...)},
	"blocked":     verbs["blocked"],
	"never":       verbs["never"],
	"start-timer": verbs["start-timer"],
	"advance":     {usage: "advance 2s", minArgs: 1, maxArgs: 1},
	"assert":      {usage: "assert X > Y", minArgs: 3, maxArgs: 3},
	"token":       {usage: "token VALUE [ttl=]", minArgs: 1, maxArgs: 1, opts: []string{"ttl"}},

	"expect": {usage: "expect KIND [FIELD=VALUE...] -> sent [$m]", minArgs: 1, maxArgs: -1, rawArgs: true, hasOutcome: true,
		outcomes: []string{"sent"}},
	"count": {usage: "count KIND [FIELD=VALUE...] -> sent n=1", minArgs: 1, maxArgs: -1, rawArgs: true, hasOutcome: true,
		outcomes: []string{"sent"}},
	"on": {usage: "on KIND [FIELD=VALUE...] [times=] [skip=] [delay=] -> RESPONSE", minArgs: 1, maxArgs: -1, rawArgs: true,
		opts: []string{"times", "skip", "delay"}, hasOutcome: true, canFail: true, outcomes: responses},
	"clear":   {usage: "clear [KIND]", maxArgs: 1},
	"respond": {usage: "respond $m -> RESPONSE", minArgs: 1, maxArgs: 1, firstArg: "$", hasOutcome: true, canFail: true, outcomes: responses},
	"send": {usage: "send $x [missed] -> granted | OUTCOME | lost | release-requested | ended | item", minArgs: 1, maxArgs: 1, firstArg: "$",
		opts: []string{"missed"}, hasOutcome: true, canFail: true, outcomes: []string{"granted", "lost", "release-requested", "ended", "item"}},

	"cut":    {usage: "cut [nodes=n1]", opts: []string{"nodes"}},
	"freeze": {usage: "freeze [nodes=n1] [streams]", opts: []string{"nodes", "streams"}},
	"heal":   {usage: "heal [nodes=n1]", opts: []string{"nodes"}},
	"elect":  {usage: "elect n2", minArgs: 1, maxArgs: 1},
	"node":   {usage: "node n1 [epoch=] [cluster-id=]", minArgs: 1, maxArgs: 1, opts: []string{"epoch", "cluster-id"}},
}, "close", "revoke-grant", "acquire", "try", "campaign", "flood", "release", "resign", "renew", "convert", "drop", "check", "cancel",
	"read", "watch", "observe", "run", "proceed", "lead", "under", "proclaim", "sees")

// withActorVerbs adds verbs of cases to a language. Any call can be pending, and none waits until it is queued.
func withActorVerbs(own language, names ...string) language {
	all := maps.Clone(own)
	for _, name := range names {
		v := verbs[name]
		v.outcomes = slices.DeleteFunc(slices.Clone(v.outcomes), func(o string) bool { return o == "queued" || o == "pending" })
		if name != "sees" && name != "check" {
			v.outcomes = append(v.outcomes, "pending")
		}
		if name == "sees" {
			v.outcomes = append(v.outcomes, "stepped")
		}
		all[name] = v
	}
	return all
}
