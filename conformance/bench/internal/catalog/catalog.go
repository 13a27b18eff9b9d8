// Package catalog lists what the interfaces and cached sections measure: the operations, and the interfaces that offer them.
package catalog

import (
	"slices"
	"strings"
	"time"
)

// The operations, as the workers' protocol names them. ../../workers/README.md defines them.
const (
	Lock      = "lock"
	Handoff   = "handoff"
	Reentry   = "reentry"
	Shared    = "shared"
	Multi     = "multi"
	Semaphore = "semaphore"
	Election  = "election"
	Watch     = "watch"
	List      = "list"
	Close     = "close"

	Reconnect = "reconnect" // is not measured
)

// Operation is something that users call.
type Operation struct {
	Name  string
	Title string
	Unit  string // what the size counts
	Sizes []int
}

// Operations is in the order of the page.
var Operations = []Operation{
	{Lock, "Acquire and release", "callers", []int{1, 32, 256}},
	{Handoff, "Contended handoff", "clients", []int{2, 16}},
	{Reentry, "Re-entry", "depth", []int{1, 16}},
	{Shared, "Shared lock", "other holders", []int{1, 100}},
	{Multi, "Multi-lock", "names", []int{2, 64}},
	{Semaphore, "Semaphore", "other holders", []int{1, 100}},
	{Election, "Election", "candidates", []int{1, 16}},
	{Watch, "Watch", "watches", []int{1, 16}},
	{List, "Listing", "locks", []int{10, 10_000}},
	{Close, "Close", "held locks", []int{100, 10_000}},
}

// Role is why an interface is measured.
type Role int

// The roles.
const (
	SDK   Role = iota
	Floor      // two JSON calls with the language's own HTTP client
	Peer       // the language's usual client for another system
	Other
)

// Backend is what a worker connects to.
type Backend int

// The backends.
const (
	Holdfast       Backend = iota // all nodes
	HoldfastLeader                // only the leader
	Proxy
	Etcd
	ZooKeeper
	Redis
)

// Interface is a way to use a lock service. Its name is "LANGUAGE, FLAVOR", and the flavor is the worker's argument.
type Interface struct {
	Name       string
	Role       Role
	Backend    Backend
	Operations []string // nil if it has all
}

// Interfaces is in the order of the page. The first one of a language is its SDK.
var Interfaces = []Interface{
	{"Go, SDK", SDK, Holdfast, nil},
	{"Go, HTTP", Floor, HoldfastLeader, []string{Lock, Handoff, Reentry, Shared, Multi, Semaphore, Watch, List, Close}},
	{"Go, CLI", Other, Holdfast, []string{Lock, Handoff, Reentry, Shared, Multi, Semaphore, Watch, List}},
	{"Go, etcd", Peer, Etcd, []string{Lock, Handoff, Election, Watch, List, Close}},

	{"Python, blocking", SDK, Holdfast, nil},
	{"Python, asyncio", SDK, Holdfast, nil},
	{"Python, HTTP", Floor, HoldfastLeader, []string{Lock}},
	{"Python, redis-py", Other, Proxy, []string{Lock, Handoff}},
	{"Python, kazoo", Peer, ZooKeeper, []string{Lock, Handoff, Shared, Semaphore, Election, Watch, List, Close}},

	{"Java, blocking", SDK, Holdfast, nil},
	{"Java, futures", SDK, Holdfast, nil},
	{"Java, HTTP", Floor, HoldfastLeader, []string{Lock}},
	{"Java, Curator", Peer, ZooKeeper, nil},

	{"TypeScript, SDK", SDK, Holdfast, nil},
	{"TypeScript, HTTP", Floor, HoldfastLeader, []string{Lock}},
	{"TypeScript, etcd3", Peer, Etcd, []string{Lock, Election, Watch, List}},
}

func (i Interface) String() string { return i.Name }

// Language returns the first part of the name.
func (i Interface) Language() string {
	language, _, _ := strings.Cut(i.Name, ", ")
	return language
}

// Flavor returns the second part of the name.
func (i Interface) Flavor() string { return strings.TrimPrefix(i.Name, i.Language()+", ") }

// Has reports whether the interface offers an operation.
func (i Interface) Has(operation string) bool {
	return i.Operations == nil || slices.Contains(i.Operations, operation)
}

// WarmUp returns the time that JIT compilation needs.
func (i Interface) WarmUp() time.Duration {
	return map[string]time.Duration{"Java": 9 * time.Second, "TypeScript": 3 * time.Second}[i.Language()]
}

// Languages returns the interfaces of each language.
func Languages() (groups [][]Interface) {
	for n, i := range Interfaces {
		if n == 0 || i.Language() != Interfaces[n-1].Language() {
			groups = append(groups, nil)
		}
		groups[len(groups)-1] = append(groups[len(groups)-1], i)
	}
	return groups
}
