// Package journal defines how applied log entries reach the rest of a node. Every node passes each
// entry, in log order, to one list of consumers. Its subpackages hold the consumers that keep a record
// of the log or wake clients: audit, history, stats, lockorder and watch.
//
// # Adding a consumer
//
//  1. Write a type in a new subpackage. Embed [NopConsumer], and override the methods of [Consumer]
//     that it needs. Most need Applied and Restored; lockorder.Recorder is a small example.
//  2. Add it to the list in serve/consumers.go. The list is in call order, and the proposer's place in
//     it is where responses are released. Add the consumer at the end, unless it must see an entry
//     before any client does. If it owns files or connections, open and close it in that file too.
//
// Every node runs every consumer, so one that sends entries elsewhere sends each of them once per node.
//
// A consumer that writes files must also decide what a disk failure means. The audit log may lose
// nothing, so its Sync fails, and it stops the node once its buffer is full. The history must not affect
// locking, so its Sync always succeeds, and it records a gap instead.
package journal

import (
	"errors"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Consumer receives the committed log. The same entries reach it on every node.
//
// All methods except Sync are called in log order from one goroutine, without the lock table's mutex,
// and possibly before raftnode.Open returns. They delay the next entry, so they should neither perform
// I/O nor allocate for each entry. A panic in Applied stops the node (HF-23.8).
//
// A restarted node restores its latest snapshot and replays the entries after it. A consumer with files
// of its own must ignore the entries that it already has.
type Consumer interface {
	// Applied reports an entry of commands. It must not modify e, or retain e or anything that it refers to,
	// except for the immutable Effects.Admission.
	Applied(e *Entry)
	// Configured reports an entry that changes the membership.
	Configured(Configuration)
	// Restored reports that a snapshot has replaced the state. The entries that it covers are not reported.
	Restored(Snapshot)
	// Sync makes the reported entries durable. It is called before a snapshot is saved, concurrently with
	// the other methods. An error cancels the snapshot, so that a restart still replays the entries (HF-17.3).
	Sync() error
}

// Entry is an applied log entry of commands.
type Entry struct {
	// Proposal is the ID that the proposer assigned to the entry.
	Proposal uint64
	// ProposedLocally is set if this process proposed the entry. Otherwise the results omit blockers,
	// because no caller on this node is waiting for them.
	ProposedLocally bool
	// Appended is the leader's wall-clock time when it appended the entry. It is the same on all
	// nodes, and does not affect the state.
	Appended time.Time
	// Commands are the entry's commands, and Effects.Results has one result for each.
	Commands []lockcmd.Command
	// Effects are the results and events that the entry produced.
	Effects lockcmd.Effects
}

// Configuration is a committed log entry that sets the membership.
type Configuration struct {
	Index uint64
	// Appended is like Entry.Appended, but zero for the first entry of the log.
	Appended time.Time
	Members  []Member
}

// Member is a node in a Configuration.
type Member struct {
	ID, Address string
	Voter       bool
}

// Snapshot describes a restored state.
type Snapshot struct {
	// Index is the last Entry that the snapshot covers, and Time is the cluster time of that entry.
	Index uint64
	Time  lockcmd.Millis
	// ConfigurationIndex is the last Configuration that it covers, which can be later than Index.
	ConfigurationIndex uint64
	// Admission is never nil.
	Admission *lockcmd.AdmissionState
	ClusterID string
	Epoch     uint32
}

// NopConsumer ignores the log. A consumer embeds it for the methods that it does not need.
type NopConsumer struct{}

func (NopConsumer) Applied(*Entry)           {}
func (NopConsumer) Configured(Configuration) {}
func (NopConsumer) Restored(Snapshot)        {}
func (NopConsumer) Sync() error              { return nil }

// Consumers is a Consumer that calls each of its elements in order.
type Consumers []Consumer

func (list Consumers) Applied(e *Entry) {
	for _, c := range list {
		c.Applied(e)
	}
}

func (list Consumers) Configured(configuration Configuration) {
	for _, c := range list {
		c.Configured(configuration)
	}
}

func (list Consumers) Restored(s Snapshot) {
	for _, c := range list {
		c.Restored(s)
	}
}

// Sync calls every consumer, even after an error.
func (list Consumers) Sync() (err error) {
	for _, c := range list {
		err = errors.Join(err, c.Sync())
	}
	return err
}
