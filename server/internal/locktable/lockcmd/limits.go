package lockcmd

// Limits are the quotas that Apply enforces. They are part of the replicated state.
type Limits struct {
	WaitersPerName       uint32
	GrantsPerSession     uint32 // includes waiting acquires
	SessionsPerPrincipal uint32
}

// DefaultLimits are the limits of a new table (HF-12).
var DefaultLimits = Limits{WaitersPerName: 100_000, GrantsPerSession: 100_000, SessionsPerPrincipal: 100_000}

// Tuning holds constants of the specification. All replicas must use the same values; only tests
// change them.
type Tuning struct {
	BatchWork        int // units of backlog work and grants to waiters per batch (HF-2.3a)
	PassLimit        int // overtakes after which a waiter is promoted (HF-4.6)
	DedupEntries     int // cached results per session (HF-7.2)
	RetainedSessions int // limit on ended sessions, and on cancelled nonces (HF-2.3)
	Tokens           int // limit on API tokens, and on retained revoked tokens (HF-15.4)
	ReservedResults  int // cached results that a tenant may have when it is out of bytes or memory (HF-16.2)
	MaxResults       int // cached results per principal; 0 disables this limit and the previous one
	Declarations     int // active declarations of one principal in a namespace, and members of each declaration (HF-29.10)
	Steps            int // the unit of a batch's step allowances (HF-12.1); 0 disables them
	QueueSize        int // size of one principal's waiters in a namespace (HF-12.2); 0 disables this limit
}

// DefaultTuning has the values that the specification prescribes.
var DefaultTuning = Tuning{
	BatchWork: 1024, Steps: 300_000, QueueSize: 1 << 18, PassLimit: 64, DedupEntries: 1024, RetainedSessions: 200_000,
	Tokens: 10_000, ReservedResults: 1 << 14, MaxResults: 1 << 20, Declarations: MaxDeclarations,
}

// MaxDeclarations is the default and the maximum of Tuning.Declarations. The principals of a namespace share
// twice this number (state/request.go).
const MaxDeclarations = 256

// The freezes that one team can make. Before semantics version 3, they were the limits for all senders together.
const (
	MaxFreezesPerNamespace = 100
	MaxFreezes             = 10_000
)

// QuotaScope is the kind of tenant that a quota limits.
type QuotaScope uint8

// Quota scopes, in the order in which they are checked.
const (
	NamespaceScope QuotaScope = iota
	PrincipalScope

	ScopeCount = 2
)

func (s QuotaScope) String() string { return [...]string{"namespace", "principal"}[s] }

// Resource is something that a quota limits.
type Resource uint8

// Resources, in the order in which they are checked. Usage defines them.
const (
	NoResource Resource = iota
	ResourceSessions
	ResourceGrants
	ResourceWaiters
	ResourceBytes
	ResourceMemory // a principal's share of the capacity, in bytes (HF-16.11)
)

func (r Resource) String() string {
	return [...]string{"", "sessions", "grants", "waiters", "bytes", "bytes of memory"}[r]
}

// QuotaLimit is one limit of a quota in the policy (HF-16.1), or a share of memory.
type QuotaLimit struct {
	Scope    QuotaScope
	Resource Resource
	Max      uint64
}

// Usage is the state that counts toward the quotas of a namespace or principal (HF-16.1, HF-16.2).
type Usage struct {
	Sessions int64 // live sessions
	Grants   int64 // includes ending grants, queued acquires and the tombstones of minimum holds
	Waiters  int64 // queued acquires and upgrades
	Results  int64 // deduplication entries
	Bytes    int64
}

func (u *Usage) Add(delta Usage) {
	u.Sessions += delta.Sessions
	u.Grants += delta.Grants
	u.Waiters += delta.Waiters
	u.Results += delta.Results
	u.Bytes += delta.Bytes
}

// Capacity limits the sum of the counted bytes of all principals. The zero value is unlimited.
type Capacity struct {
	Bytes    uint64
	MinShare uint64
}

// MemoryUsage is the input from which the leader derives a Capacity.
type MemoryUsage struct {
	Bytes int64 // counted bytes of all principals
	// Reserved is the part of Bytes that is not allocated yet, but may be at any time without a check.
	Reserved int64
}

// ShareFactor is the number of bytes that a principal may use for each byte that remains free (HF-16.11).
const ShareFactor = 16
