package lockcmd

import "github.com/holdfast-dev/holdfast/server/internal/policy"

// This file implements Command for each command type. The interface documents the methods.

// Estimated bytes of framing and numeric fields in the log, used by Size.
const (
	commandOverhead = 24
	waitOverhead    = 8 // additional fields of commands that can wait
	claimOverhead   = 6
	permitsOverhead = 8
	grantRefSize    = 24
)

// senderSize is an upper bound, because the log omits a sender that equals the previous command's.
func senderSize(principal string, groups []string) int {
	n := len(principal)
	for _, group := range groups {
		n += len(group)
	}
	return n
}

func (c *Caller) Sender() (string, []string)        { return c.Principal, c.Groups }
func (c *OpenSession) Sender() (string, []string)   { return c.Principal, c.Groups }
func (c *RenewSession) Sender() (string, []string)  { return c.Principal, c.Groups }
func (c *CloseSession) Sender() (string, []string)  { return c.Principal, c.Groups }
func (c *RevokeGrant) Sender() (string, []string)   { return c.Principal, c.Groups }
func (c *RevokeSession) Sender() (string, []string) { return c.Principal, c.Groups }
func (c *SetPolicy) Sender() (string, []string)     { return c.Principal, c.Groups }
func (c *CreateToken) Sender() (string, []string)   { return c.Principal, c.Groups }
func (c *RevokeToken) Sender() (string, []string)   { return c.Principal, c.Groups }
func (c *Bootstrap) Sender() (string, []string)     { return "", nil }
func (c *SetLimits) Sender() (string, []string)     { return "", nil }
func (c *SetSemantics) Sender() (string, []string)  { return "", nil }
func (c *Recover) Sender() (string, []string)       { return "", nil }
func (c *SetMemoryFull) Sender() (string, []string) { return "", nil }
func (c *SetCapacity) Sender() (string, []string)   { return "", nil }

func (c *Bootstrap) Kind() string       { return "bootstrap" }
func (c *Bootstrap) Subject() Subject   { return Subject{} }
func (c *Bootstrap) Idempotent() bool   { return false }
func (c *Bootstrap) Size() int          { return commandOverhead + len(c.ClusterID) }
func (c *Bootstrap) MinVersion() uint32 { return InitialVersion }
func (c *Bootstrap) isCommand()         {}

func (c *OpenSession) Kind() string       { return "open_session" }
func (c *OpenSession) Subject() Subject   { return Subject{Nonce: c.Nonce} }
func (c *OpenSession) Idempotent() bool   { return c.Nonce != "" }
func (c *OpenSession) MinVersion() uint32 { return InitialVersion }
func (c *OpenSession) isCommand()         {}

func (c *OpenSession) Size() int {
	return commandOverhead + senderSize(c.Sender()) + len(c.Namespace) + len(c.Metadata) + len(c.Nonce)
}

func (c *RenewSession) Kind() string       { return "renew_session" }
func (c *RenewSession) Subject() Subject   { return Subject{Session: c.Session} }
func (c *RenewSession) Idempotent() bool   { return true }
func (c *RenewSession) Size() int          { return commandOverhead + senderSize(c.Sender()) }
func (c *RenewSession) MinVersion() uint32 { return InitialVersion }
func (c *RenewSession) isCommand()         {}

func (c *CloseSession) Kind() string       { return "close_session" }
func (c *CloseSession) Subject() Subject   { return Subject{Session: c.Session} }
func (c *CloseSession) Idempotent() bool   { return false }
func (c *CloseSession) Size() int          { return commandOverhead + senderSize(c.Sender()) }
func (c *CloseSession) MinVersion() uint32 { return InitialVersion }
func (c *CloseSession) isCommand()         {}

func (c *Acquire) Kind() string { return "acquire" }
func (c *Acquire) isCommand()   {}

func (c *Acquire) MinVersion() uint32 {
	if c.Hints != (Hints{}) {
		return Version5
	}
	for i := range c.Claims {
		if c.Claims[i].Numbered {
			return Version4
		}
	}
	return InitialVersion
}

func (c *Acquire) Subject() Subject {
	if c.Session == 0 {
		return Subject{Nonce: c.Nonce}
	}
	return Subject{Session: c.Session, Request: c.Request}
}

func (c *Acquire) Idempotent() bool {
	return c.Request != 0 || c.Session == 0 && c.Nonce != ""
}

// Listed returns the number of parents and enclosing grants that the acquire lists.
func (c *Acquire) Listed() int { return len(c.Parents) + len(c.Enclosing) }

func (c *Acquire) Size() int {
	n := commandOverhead + waitOverhead + grantRefSize*c.Listed() + c.Declaration.Size() +
		senderSize(c.Sender()) + len(c.Owner) + len(c.Metadata) + len(c.Namespace) + len(c.Nonce)
	for _, claim := range c.Claims {
		n += claimOverhead + len(claim.Name)
		if claim.TakesPermits() {
			n += permitsOverhead + len(claim.Slots)
		}
	}
	return n
}

func (c *Release) Kind() string       { return "release" }
func (c *Release) Idempotent() bool   { return c.Request != 0 }
func (c *Release) MinVersion() uint32 { return InitialVersion }
func (c *Release) isCommand()         {}

func (c *Release) Subject() Subject {
	return Subject{Session: c.Session, Request: c.Request, Grant: c.Grant, Namespace: c.Namespace}
}

func (c *Release) Size() int {
	return commandOverhead + senderSize(c.Sender()) + len(c.Namespace)
}

func (c *Convert) Kind() string     { return "convert" }
func (c *Convert) Idempotent() bool { return c.Request != 0 }
func (c *Convert) isCommand()       {}

func (c *Convert) MinVersion() uint32 {
	if c.Provisional {
		return Version5
	}
	return InitialVersion
}

func (c *Convert) Subject() Subject {
	return Subject{Session: c.Session, Request: c.Request, Grant: c.Grant, Namespace: c.Namespace, Name: c.Name}
}

func (c *Convert) Size() int {
	return commandOverhead + waitOverhead + grantRefSize*len(c.Parents) +
		senderSize(c.Sender()) + len(c.Name) + len(c.Namespace)
}

func (c *Renew) Kind() string { return "renew" }
func (c *Renew) isCommand()   {}

// Idempotent is false if a duplicate could undo a later change of the metadata.
func (c *Renew) Idempotent() bool { return !c.SetMetadata || c.Request != 0 }

func (c *Renew) MinVersion() uint32 {
	if c.SetMetadata {
		return Version4
	}
	if c.ShortenAfter != 0 {
		return Version3
	}
	return InitialVersion
}

func (c *Renew) Subject() Subject {
	return Subject{Session: c.Session, Request: c.Request, Grant: c.Grant, Namespace: c.Namespace}
}

func (c *Renew) Size() int {
	return commandOverhead + senderSize(c.Sender()) + len(c.Namespace) + len(c.Metadata)
}

func (c *Cancel) Kind() string       { return "cancel" }
func (c *Cancel) Idempotent() bool   { return true }
func (c *Cancel) MinVersion() uint32 { return InitialVersion }
func (c *Cancel) isCommand()         {}

func (c *Cancel) Subject() Subject {
	return Subject{Session: c.Session, Request: c.Request}
}

func (c *Cancel) Size() int {
	return commandOverhead + senderSize(c.Sender()) + len(c.Namespace) + len(c.Nonce)
}

func (c *RequestRelease) Kind() string               { return "request_release" }
func (c *RequestRelease) Sender() (string, []string) { return c.Principal, c.Groups }
func (c *RequestRelease) Subject() Subject           { return Subject{Grant: c.Grant, Namespace: c.Namespace} }
func (c *RequestRelease) Idempotent() bool           { return false }
func (c *RequestRelease) MinVersion() uint32         { return InitialVersion }
func (c *RequestRelease) isCommand()                 {}

func (c *RequestRelease) Size() int {
	return commandOverhead + senderSize(c.Sender()) + len(c.Namespace) + len(c.Reason)
}

func (c *ClearTombstone) Kind() string               { return "clear_tombstone" }
func (c *ClearTombstone) Sender() (string, []string) { return c.Principal, c.Groups }
func (c *ClearTombstone) Subject() Subject           { return Subject{Grant: c.Grant, Namespace: c.Namespace} }
func (c *ClearTombstone) Idempotent() bool           { return false }
func (c *ClearTombstone) MinVersion() uint32         { return InitialVersion }
func (c *ClearTombstone) isCommand()                 {}

func (c *ClearTombstone) Size() int {
	return commandOverhead + senderSize(c.Sender()) + len(c.Namespace) + len(c.Name)
}

func (c *Freeze) Kind() string               { return "freeze" }
func (c *Freeze) Sender() (string, []string) { return c.Principal, c.Groups }
func (c *Freeze) Subject() Subject           { return Subject{Namespace: c.Namespace} }
func (c *Freeze) Idempotent() bool           { return false }
func (c *Freeze) MinVersion() uint32         { return InitialVersion }
func (c *Freeze) isCommand()                 {}

func (c *Freeze) Size() int {
	return commandOverhead + senderSize(c.Sender()) + len(c.Namespace) + len(c.Prefix) + len(c.Reason)
}

func (c *Thaw) Kind() string               { return "thaw" }
func (c *Thaw) Sender() (string, []string) { return c.Principal, c.Groups }
func (c *Thaw) Subject() Subject           { return Subject{Namespace: c.Namespace} }
func (c *Thaw) Idempotent() bool           { return false }
func (c *Thaw) MinVersion() uint32         { return InitialVersion }
func (c *Thaw) isCommand()                 {}

func (c *Thaw) Size() int {
	return commandOverhead + senderSize(c.Sender()) + len(c.Namespace) + len(c.Prefix)
}

func (c *RevokeGrant) Kind() string       { return "revoke_grant" }
func (c *RevokeGrant) Idempotent() bool   { return false }
func (c *RevokeGrant) MinVersion() uint32 { return InitialVersion }
func (c *RevokeGrant) isCommand()         {}

func (c *RevokeGrant) Subject() Subject {
	return Subject{Grant: c.Grant, Namespace: c.Namespace}
}

func (c *RevokeGrant) Size() int {
	return commandOverhead + senderSize(c.Sender()) + len(c.Reason) + len(c.Namespace)
}

func (c *RevokeSession) Kind() string       { return "revoke_session" }
func (c *RevokeSession) Idempotent() bool   { return false }
func (c *RevokeSession) MinVersion() uint32 { return InitialVersion }
func (c *RevokeSession) isCommand()         {}

func (c *RevokeSession) Subject() Subject {
	return Subject{Session: c.Session, Namespace: c.Namespace}
}

func (c *RevokeSession) Size() int {
	return commandOverhead + senderSize(c.Sender()) + len(c.Reason) + len(c.Namespace)
}

func (c *SetLimits) Kind() string       { return "set_limits" }
func (c *SetLimits) Subject() Subject   { return Subject{} }
func (c *SetLimits) Idempotent() bool   { return false }
func (c *SetLimits) Size() int          { return commandOverhead }
func (c *SetLimits) MinVersion() uint32 { return InitialVersion }
func (c *SetLimits) isCommand()         {}

func (c *SetSemantics) Kind() string       { return "set_semantics" }
func (c *SetSemantics) Subject() Subject   { return Subject{} }
func (c *SetSemantics) Idempotent() bool   { return false }
func (c *SetSemantics) Size() int          { return commandOverhead }
func (c *SetSemantics) MinVersion() uint32 { return InitialVersion }
func (c *SetSemantics) isCommand()         {}

func (c *BeginTerm) Kind() string               { return "begin_term" }
func (c *BeginTerm) Subject() Subject           { return Subject{} }
func (c *BeginTerm) Sender() (string, []string) { return "", nil }
func (c *BeginTerm) Idempotent() bool           { return true }
func (c *BeginTerm) Size() int                  { return commandOverhead }
func (c *BeginTerm) MinVersion() uint32         { return Version2 }
func (c *BeginTerm) isCommand()                 {}

func (c *EndGrace) Kind() string               { return "end_grace" }
func (c *EndGrace) Subject() Subject           { return Subject{} }
func (c *EndGrace) Sender() (string, []string) { return c.Principal, c.Groups }
func (c *EndGrace) Idempotent() bool           { return false }
func (c *EndGrace) Size() int                  { return commandOverhead + senderSize(c.Sender()) }
func (c *EndGrace) MinVersion() uint32         { return Version2 }
func (c *EndGrace) isCommand()                 {}

func (c *Recover) Kind() string       { return "recover" }
func (c *Recover) Subject() Subject   { return Subject{} }
func (c *Recover) Idempotent() bool   { return false }
func (c *Recover) Size() int          { return commandOverhead }
func (c *Recover) MinVersion() uint32 { return InitialVersion }
func (c *Recover) isCommand()         {}

func (c *SetMemoryFull) Kind() string       { return "set_memory_full" }
func (c *SetMemoryFull) Subject() Subject   { return Subject{} }
func (c *SetMemoryFull) Idempotent() bool   { return false }
func (c *SetMemoryFull) Size() int          { return commandOverhead }
func (c *SetMemoryFull) MinVersion() uint32 { return InitialVersion }
func (c *SetMemoryFull) isCommand()         {}

func (c *SetCapacity) Kind() string       { return "set_capacity" }
func (c *SetCapacity) Subject() Subject   { return Subject{} }
func (c *SetCapacity) Idempotent() bool   { return false }
func (c *SetCapacity) Size() int          { return commandOverhead }
func (c *SetCapacity) MinVersion() uint32 { return InitialVersion }
func (c *SetCapacity) isCommand()         {}

func (c *SetPolicy) Kind() string     { return "set_policy" }
func (c *SetPolicy) Subject() Subject { return Subject{} }
func (c *SetPolicy) isCommand()       {}

func (c *SetPolicy) MinVersion() uint32 {
	if c.Policy.Resizes() {
		return Version4
	}
	return InitialVersion
}

// Idempotent is false without a revision, because a duplicate could undo a later change.
func (c *SetPolicy) Idempotent() bool { return c.CheckRevision }

func (c *SetPolicy) Size() int {
	return commandOverhead + senderSize(c.Sender()) + c.Policy.Size()
}

func (c *CreateToken) Kind() string       { return "create_token" }
func (c *CreateToken) Subject() Subject   { return Subject{} }
func (c *CreateToken) Idempotent() bool   { return true }
func (c *CreateToken) MinVersion() uint32 { return InitialVersion }
func (c *CreateToken) isCommand()         {}

func (c *CreateToken) Size() int {
	return commandOverhead + senderSize(c.Sender()) + len(c.ID) + len(c.Name) + len(c.Hash)
}

func (c *RevokeToken) Kind() string       { return "revoke_token" }
func (c *RevokeToken) Subject() Subject   { return Subject{} }
func (c *RevokeToken) Idempotent() bool   { return true }
func (c *RevokeToken) MinVersion() uint32 { return InitialVersion }
func (c *RevokeToken) isCommand()         {}

func (c *RevokeToken) Size() int {
	return commandOverhead + senderSize(c.Sender()) + len(c.ID)
}

func (c *RecordAction) Kind() string               { return "record_action" }
func (c *RecordAction) Subject() Subject           { return Subject{} }
func (c *RecordAction) Sender() (string, []string) { return c.Principal, c.Groups }
func (c *RecordAction) Idempotent() bool           { return true } // a repeated record is better than none
func (c *RecordAction) MinVersion() uint32         { return InitialVersion }
func (c *RecordAction) isCommand()                 {}

func (c *RecordAction) Size() int {
	return commandOverhead + len(c.Principal) + len(c.Action) + len(c.Target) + len(c.Result) + len(c.Reason)
}

func (c *EnableSharding) Kind() string               { return "enable_sharding" }
func (c *EnableSharding) Subject() Subject           { return Subject{} }
func (c *EnableSharding) Sender() (string, []string) { return "", nil }
func (c *EnableSharding) Idempotent() bool           { return true }
func (c *EnableSharding) MinVersion() uint32         { return InitialVersion }
func (c *EnableSharding) isCommand()                 {}

func (c *EnableSharding) Size() int {
	return commandOverhead + len(c.Name)
}

func (c *AttachDirectory) Kind() string               { return "attach_directory" }
func (c *AttachDirectory) Subject() Subject           { return Subject{} }
func (c *AttachDirectory) Sender() (string, []string) { return "", nil }
func (c *AttachDirectory) Idempotent() bool           { return false }
func (c *AttachDirectory) MinVersion() uint32         { return InitialVersion }
func (c *AttachDirectory) isCommand()                 {}

func (c *AttachDirectory) Size() int {
	return commandOverhead + len(c.Guard.DirectoryID) + len(c.DirectoryID)
}

func (c *SetPlacement) Kind() string               { return "set_placement" }
func (c *SetPlacement) Subject() Subject           { return Subject{} }
func (c *SetPlacement) Sender() (string, []string) { return "", nil }
func (c *SetPlacement) Idempotent() bool           { return true }
func (c *SetPlacement) MinVersion() uint32         { return InitialVersion }
func (c *SetPlacement) isCommand()                 {}

func (c *SetPlacement) Size() int {
	return commandOverhead + len(c.Guard.DirectoryID) + len(c.Placement.Namespace) + len(c.Placement.Home) + len(c.Settings)
}

func (c *ImportTombstones) Kind() string               { return "import_tombstones" }
func (c *ImportTombstones) Subject() Subject           { return Subject{} }
func (c *ImportTombstones) Sender() (string, []string) { return "", nil }
func (c *ImportTombstones) Idempotent() bool           { return true }
func (c *ImportTombstones) MinVersion() uint32         { return InitialVersion }
func (c *ImportTombstones) isCommand()                 {}

func (c *ImportTombstones) Size() int {
	return commandOverhead + len(c.Guard.DirectoryID) + len(c.Namespace) + len(c.Page)
}

func (c *Reconcile) Kind() string               { return "reconcile" }
func (c *Reconcile) Subject() Subject           { return Subject{} }
func (c *Reconcile) Sender() (string, []string) { return "", nil }
func (c *Reconcile) Idempotent() bool           { return true }
func (c *Reconcile) MinVersion() uint32         { return InitialVersion }
func (c *Reconcile) isCommand()                 {}

func (c *Reconcile) Size() int {
	return commandOverhead + len(c.Guard.DirectoryID)
}

func (c *UpdateDirectory) Kind() string               { return "update_directory" }
func (c *UpdateDirectory) Subject() Subject           { return Subject{} }
func (c *UpdateDirectory) Sender() (string, []string) { return "", nil }
func (c *UpdateDirectory) Idempotent() bool           { return false }
func (c *UpdateDirectory) MinVersion() uint32         { return InitialVersion }
func (c *UpdateDirectory) isCommand()                 {}

func (c *UpdateDirectory) Size() int {
	n := commandOverhead
	for _, r := range c.Records {
		n += claimOverhead + len(r.Key) + len(r.Value)
	}
	return n
}

func (c *SyncTokens) Kind() string               { return "sync_tokens" }
func (c *SyncTokens) Subject() Subject           { return Subject{} }
func (c *SyncTokens) Sender() (string, []string) { return "", nil }
func (c *SyncTokens) Idempotent() bool           { return true }
func (c *SyncTokens) MinVersion() uint32         { return InitialVersion }
func (c *SyncTokens) isCommand()                 {}

func (c *SyncTokens) Size() int {
	return commandOverhead + len(c.Guard.DirectoryID) + len(c.Tokens)
}

// DeniedClaim returns the first requested or declared claim that access does not allow, or the zero
// Claim. Declared claims need permission because they can defer other clients.
func (c *Acquire) DeniedClaim(access *policy.Access, namespace string) Claim {
	lists := [2][]Claim{c.Claims}
	if c.Declaration != nil {
		lists[1] = c.Declaration.Claims
	}
	for _, claims := range lists {
		for _, claim := range claims {
			if !access.Allows(policy.Lock, namespace, claim.Name) {
				return claim
			}
		}
	}
	return Claim{}
}
