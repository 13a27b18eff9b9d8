package lockcmd

// EventKind is the type of an Event.
type EventKind uint8

const (
	EventQueued           EventKind = iota + 1 // a request started to wait
	EventOutcome                               // a waiting request was granted or aborted
	EventGranted                               // an acquire was granted without waiting
	EventConverted                             // a conversion took effect without waiting
	EventGrantEnded                            // a grant ended; see Event.Ended
	EventSessionEnded                          // a session ended; see Event.Ended
	EventDeadlock                              // a deadlock was resolved
	EventReleaseRequested                      // the holder is asked to release a grant; see GrantInfo.Notice
	EventMetadataChanged                       // a renewal replaced the metadata of a grant
)

// Event describes a state change. The server uses events to notify waiters and watchers.
type Event struct {
	Kind      EventKind
	At        Index
	Namespace string
	Principal string // of Session, which is not always the sender of the command
	Session   SessionID
	Owner     string
	Request   uint64
	Arrival   Index   // identifies the request in EventQueued and EventOutcome
	Outcome   Outcome // set in EventOutcome
	Converts  GrantID // the grant to convert, if the waiting request is a conversion
	Claims    []Claim // named claims
	Grant     GrantInfo
	Ended     EndReason
	Detail    string
	Cause     *Cause      // explains the outcome Suspended or a failed wait, and has no names; read-only
	Cycle     []CycleStep // set in EventDeadlock and in the victim's EventOutcome
	Victim    Index       // in EventDeadlock, the victim's arrival; zero after a reorder

	// The remaining fields are for statistics and history. Event streams do not carry them.
	SessionMetadata string
	Metadata        string // of the request or grant
	Waited          Millis // in EventOutcome, the time since the request was queued
	Held            Millis // in EventGrantEnded, the time since the grant was made
	QueueLength     int    // in EventQueued, the length of the queue that blocks the request, including it

	// Blocking names a grant that blocks the request in EventQueued and in an EventOutcome other than
	// Granted. In EventGrantEnded, it describes the requests that were waiting for the grant. It is nil
	// if there is none, for example if only a tombstone or another waiter blocks the request.
	Blocking *Blocking

	// Before describes the grant as it was before a conversion or a change of metadata. Otherwise it is nil.
	Before *HoldRecord
}

// Blocking attributes waiting time to a grant, for statistics and history. It is not part of the
// state, and no locking decision depends on it.
type Blocking struct {
	Name     string // the lock on which the conflict occurs
	Holder   GrantHolder
	Requests int    // number of requests that waited
	Time     Millis // sum of the parts of their waits during which the grant was held
}

// GrantHolder describes a grant and who holds it.
type GrantHolder struct {
	Grant           GrantID
	Claims          []Claim // named claims
	Principal       string
	Session         SessionID
	SessionMetadata string
	Owner           string
	Metadata        string
	Held            Millis // age of the grant
	Cached          bool   // see GrantInfo.WasCached
}

// HoldRecord describes a grant or a waiting request and whose it is, for the lock history (HF-20.1).
type HoldRecord struct {
	Since   Millis  // when the grant was made or the request was queued
	Arrival Index   // identifies a request; zero for a grant
	Grant   GrantID // for a request, the grant that it converts
	Token   Token
	Claims  []Claim // named claims
	Cached  bool    // see GrantInfo.WasCached

	Principal       string
	Session         SessionID
	SessionMetadata string
	Owner           string
	Metadata        string
}

// LockOrder records that a request was prepared to wait for one lock while its owner or a parent held
// another. It is input for the inversion report (HF-29.3), and is not part of the state.
type LockOrder struct {
	Namespace       string
	Principal       string
	SessionMetadata string
	Held, Requested Claim // the names may point into the log entry

	HeldRank, RequestedRank uint32 // set only if the pair violates the order of ranks
	Rejected                bool   // the policy enforces that order
}

// Effects is the output of one batch. The Results and Events slices are overwritten by the next
// Apply; copies of their elements remain valid.
type Effects struct {
	Index   uint64
	Time    Millis   // cluster time at which the batch was applied
	Results []Result // one per command
	Events  []Event  // in order of occurrence
	Backlog bool     // work remains, so the leader should propose another batch (HF-2.3a)
	Steps   int      // the work of the batch, which is the same on all replicas (HF-12.1)
	Version uint32   // the semantics version that is active after the batch

	Grace        GraceCause // of the grace period that is running after the batch
	ProvedRevert bool       // a command's session has shown that the table is behind its own past (HF-6.6)

	Admission *AdmissionState // nil unless the batch changed it

	Orders []LockOrder // valid until the next Apply
}
