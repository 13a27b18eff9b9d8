package protoconv

import (
	"cmp"
	"fmt"
	"strconv"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// OperationCommand validates an operation that was sent outside a batch and returns its command.
func OperationCommand(op *v1.Operation, sender Sender) (lockcmd.Command, *v1.Error) {
	builder := commandBuilder{base: sender.caller()}
	return builder.build(0, op)
}

// batchCommands returns one command for each operation of an Execute request, in order.
func batchCommands(req *v1.ExecuteRequest, sender Sender) ([]lockcmd.Command, *v1.Error) {
	if err := CheckSessionID(req.GetSessionId()); err != nil {
		return nil, err
	}
	operations := req.GetOperations()
	switch n := len(operations); {
	case n == 0:
		return nil, apierror.Invalid("operations", "missing", fmt.Sprintf("1 to %d operations", maxOperations))
	case n > maxOperations:
		return nil, apierror.Invalid("operations", fmt.Sprintf("%d operations", n), fmt.Sprintf("at most %d", maxOperations))
	}
	if size := proto.Size(req); size > maxExecuteBytes {
		return nil, apierror.Invalid("operations", fmt.Sprintf("%d bytes", size),
			fmt.Sprintf("at most %d bytes (%d KiB)", maxExecuteBytes, maxExecuteBytes>>10))
	}
	base := sender.caller()
	base.Session, base.Acked = lockcmd.SessionID(req.GetSessionId()), req.GetAcked()
	acquires, releases := countOperations(operations)
	builder := commandBuilder{
		base:     base,
		inBatch:  true,
		acquires: make([]acquireCommandStorage, acquires),
		releases: make([]lockcmd.Release, releases),
	}
	commands := make([]lockcmd.Command, len(operations))
	for i, op := range operations {
		command, err := builder.build(i, op)
		if err != nil {
			return nil, err
		}
		commands[i] = command
	}
	return commands, nil
}

// countOperations counts the two most frequent operations. Their commands and results are
// allocated in one slice per batch instead of individually.
func countOperations(operations []*v1.Operation) (acquires, releases int) {
	for _, op := range operations {
		if op.GetAcquire() != nil {
			acquires++
		} else if op.GetRelease() != nil {
			releases++
		}
	}
	return acquires, releases
}

// allocate removes and returns the first element of a preallocated slice. If the slice is empty,
// it returns a new value.
func allocate[T any](free *[]T) *T {
	if len(*free) == 0 {
		return new(T)
	}
	first := &(*free)[0]
	*free = (*free)[1:]
	return first
}

// commandBuilder converts the operations of one request to commands.
type commandBuilder struct {
	base     lockcmd.Caller // fields shared by all operations of the request
	inBatch  bool
	acquires []acquireCommandStorage
	releases []lockcmd.Release
}

// acquireCommandStorage lets the common single-claim acquire share an allocation with its claim.
type acquireCommandStorage struct {
	command lockcmd.Acquire
	claim   [1]lockcmd.Claim
}

// build converts the operation at the given position in the request.
func (b *commandBuilder) build(index int, op *v1.Operation) (lockcmd.Command, *v1.Error) {
	path := func(operation string) fieldPath {
		if !b.inBatch {
			return fieldPath{}
		}
		return fieldPath{index: index, operation: operation}
	}
	switch o := op.GetOperation().(type) {
	case *v1.Operation_Acquire:
		return b.acquire(path("acquire"), o.Acquire)
	case *v1.Operation_Release:
		return b.release(path("release"), o.Release)
	case *v1.Operation_Convert:
		return b.convert(path("convert"), o.Convert)
	case *v1.Operation_Renew:
		return b.renew(path("renew"), o.Renew)
	case *v1.Operation_Cancel:
		return b.cancel(path("cancel"), o.Cancel)
	default:
		return nil, apierror.Invalid(fmt.Sprintf("operations[%d]", index), "missing or unsupported operation",
			"one of acquire, release, convert, renew, cancel")
	}
}

// operationRequest has the fields that all operations share.
type operationRequest interface {
	GetSessionId() uint64
	GetRequestId() uint64
	GetAcked() uint64
}

// caller returns the Caller of a command. In a batch, session_id and acked come from the batch.
func (b *commandBuilder) caller(path fieldPath, req operationRequest) (lockcmd.Caller, *v1.Error) {
	caller := b.base
	caller.Request = req.GetRequestId()
	if !b.inBatch {
		caller.Session, caller.Acked = lockcmd.SessionID(req.GetSessionId()), req.GetAcked()
		return caller, nil
	}
	const problem = "must be set on the batch, not on an operation"
	return caller, cmp.Or(
		path.forbid("session_id", req.GetSessionId() != 0, problem),
		path.forbid("acked", req.GetAcked() != 0, problem),
	)
}

func (b *commandBuilder) acquire(path fieldPath, req *v1.AcquireRequest) (lockcmd.Command, *v1.Error) {
	caller, err := b.caller(path, req)
	if err != nil {
		return nil, err
	}
	storage := allocate(&b.acquires)
	c := &storage.command
	c.Caller = caller
	c.Owner, c.Metadata = req.GetOwner(), req.GetMetadata()
	c.Priority = req.GetPriority()
	c.NotifyContention = req.GetNotifyContention()
	c.Cached = req.GetCached()
	c.NoReentry = req.Reentrant != nil && !req.GetReentrant()
	if c.Claims, err = path.parseClaims(req, &storage.claim); err != nil {
		return nil, err
	}
	if c.WaitLimit, err = path.parseDuration("wait", req.GetWait(), 0); err != nil {
		return nil, err
	}
	if c.Lease, err = path.parseDuration("lease", req.GetLease(), 0); err != nil {
		return nil, err
	}
	if c.MinHold, err = path.parseDuration("min_hold", req.GetMinHold(), 0); err != nil {
		return nil, err
	}
	if c.MaxHold, err = path.parseDuration("max_hold", req.GetMaxHold(), 0); err != nil {
		return nil, err
	}
	if c.Declaration, err = path.parseDeclaration(req.GetDeclaration()); err != nil {
		return nil, err
	}
	if c.Parents, err = path.parseGrantRefs("parents", req.GetParents(), 0); err != nil {
		return nil, err
	}
	if c.Enclosing, err = path.parseGrantRefs("enclosing", req.GetEnclosing(), len(c.Parents)); err != nil {
		return nil, err
	}
	if size := lockcmd.RequestSize(c.Claims, c.Listed()); size > lockcmd.MaxRequestSize {
		field := "parents"
		if len(c.Enclosing) > len(c.Parents) {
			field = "enclosing"
		}
		return nil, path.invalid(field, fmt.Sprintf("the segments of all names, times one more than the parents and enclosing grants, are %d", size),
			fmt.Sprintf("at most %d", lockcmd.MaxRequestSize))
	}
	if c.LockDelay, err = path.parseDuration("lock_delay", req.GetLockDelay(), 0); err != nil {
		return nil, err
	}
	if c.OnDeadlock, err = path.parseDeadlockAction(req.GetOnDeadlock()); err != nil {
		return nil, err
	}
	if err := cmp.Or(
		path.checkString("owner", req.GetOwner(), maxOwnerBytes),
		path.checkPriority(req.GetPriority()),
		path.checkString("metadata", req.GetMetadata(), maxMetadataBytes),
	); err != nil {
		return nil, err
	}
	if err := path.parseImplicitSession(req, c); err != nil {
		return nil, err
	}
	return c, nil
}

// parseGrantRefs validates and converts the parents or the enclosing grants of a request, which share a
// limit (HF-5.4, HF-5.5). listed is the number that the request has in its other list.
func (p fieldPath) parseGrantRefs(field string, refs []*v1.GrantRef, listed int) (parents []lockcmd.GrantRef, err *v1.Error) {
	if n := listed + len(refs); n > maxParents {
		return nil, p.invalid(field, fmt.Sprintf("%d parents and enclosing grants", n), fmt.Sprintf("at most %d", maxParents))
	}
	for i, ref := range refs {
		if ref.GetGrantId() < 1 {
			return nil, p.invalid(fmt.Sprintf("%s[%d].grant_id", field, i), strconv.FormatInt(ref.GetGrantId(), 10), "at least 1")
		}
		parents = append(parents, lockcmd.GrantRef{
			Grant: lockcmd.GrantID(ref.GetGrantId()), Session: lockcmd.SessionID(ref.GetSessionId()),
		})
	}
	return parents, nil
}

// parseImplicitSession copies the fields that describe an implicit session to c (HF-4.12). An
// acquire in an existing session must omit them.
func (p fieldPath) parseImplicitSession(req *v1.AcquireRequest, c *lockcmd.Acquire) *v1.Error {
	if c.Session != 0 {
		const problem = "cannot be combined with session_id"
		return cmp.Or(
			p.forbid("namespace", req.GetNamespace() != "", problem),
			p.forbid("ttl", req.GetTtl() != nil, problem),
			p.forbid("nonce", req.GetNonce() != "", problem),
		)
	}
	err := cmp.Or(
		p.forbid("request_id", req.GetRequestId() != 0, "requires session_id"),
		p.forbid("acked", req.GetAcked() != 0, "requires session_id"),
	)
	if err != nil {
		return err
	}
	if c.Namespace, err = ParseNamespace(req.GetNamespace()); err != nil {
		return err
	}
	if c.TTL, err = p.parseDuration("ttl", req.GetTtl(), defaultTTL); err != nil {
		return err
	}
	c.Nonce = req.GetNonce()
	return p.checkString("nonce", c.Nonce, maxNonceBytes)
}

// parseClaims returns the claims of an acquire, which has either name and mode or a list of claims.
// A result of length one is stored in single.
func (p fieldPath) parseClaims(req *v1.AcquireRequest, single *[1]lockcmd.Claim) ([]lockcmd.Claim, *v1.Error) {
	if len(req.GetClaims()) == 0 {
		if req.GetName() == "" {
			return nil, apierror.ForField(apierror.InvalidName, p.join("name"), "missing", "set name or claims")
		}
		return single[:], p.parseClaim(req, &single[0])
	}
	if err := cmp.Or(
		p.forbid("name", req.GetName() != "", "cannot be combined with claims"),
		p.forbid("mode", req.GetMode() != 0, "cannot be combined with claims"),
		p.forbid("permits", req.GetPermits() != 0, "cannot be combined with claims"),
		p.forbid("take", req.GetTake() != 0, "cannot be combined with claims"),
		p.forbid("numbered", req.GetNumbered(), "cannot be combined with claims"),
		p.forbid("slots", len(req.GetSlots()) > 0, "cannot be combined with claims"),
	); err != nil {
		return nil, err
	}
	if n := len(req.GetClaims()); n > maxClaims {
		return nil, p.invalid("claims", fmt.Sprintf("%d claims", n), fmt.Sprintf("at most %d", maxClaims))
	}
	claims := single[:]
	if len(req.GetClaims()) > 1 {
		claims = make([]lockcmd.Claim, len(req.GetClaims()))
	}
	for i, claim := range req.GetClaims() {
		path := p
		path.claim = i + 1
		for j := range i {
			if claims[j].Name == claim.GetName() {
				return nil, path.invalid("name", "duplicate name "+strconv.Quote(claim.GetName()), "names must be unique")
			}
		}
		if err := path.parseClaim(claim, &claims[i]); err != nil {
			return nil, err
		}
	}
	return claims, p.checkNumbered(claims)
}

// checkHolder validates the fields that identify the holder of a grant (HF-5.3).
func (p fieldPath) checkHolder(session lockcmd.SessionID, namespace string) *v1.Error {
	if p.inBatch() {
		return p.forbid("namespace", namespace != "", "not allowed in a batch")
	}
	if err := CheckSessionID(uint64(session)); err != nil {
		err.Hint = "a grant ID alone is not enough; also send the session ID that Acquire or OpenSession returned"
		return err
	}
	return checkNamespace(namespace)
}

func (b *commandBuilder) release(path fieldPath, req *v1.ReleaseRequest) (lockcmd.Command, *v1.Error) {
	caller, err := b.caller(path, req)
	c := allocate(&b.releases)
	c.WaiveMinHold = req.GetWaiveMinHold()
	c.Caller, c.Grant, c.Namespace = caller, lockcmd.GrantID(req.GetGrantId()), req.GetNamespace()
	return c, cmp.Or(err, path.checkGrantID(req.GetGrantId()), path.checkHolder(caller.Session, req.GetNamespace()))
}

func (b *commandBuilder) renew(path fieldPath, req *v1.RenewRequest) (lockcmd.Command, *v1.Error) {
	caller, err := b.caller(path, req)
	lease, leaseErr := path.parseDuration("lease", req.GetLease(), 0)
	minHold, minHoldErr := path.parseDuration("min_hold", req.GetMinHold(), 0)
	c := &lockcmd.Renew{
		Caller: caller, Grant: lockcmd.GrantID(req.GetGrantId()), Namespace: req.GetNamespace(), Lease: lease, MinHold: minHold,
		ShortenAfter: req.GetShortenAfter(), SetMetadata: req.Metadata != nil, Metadata: req.GetMetadata(),
	}
	err = cmp.Or(err, path.checkString("metadata", c.Metadata, maxMetadataBytes),
		path.forbid("metadata", c.SetMetadata && c.ShortenAfter != 0, "cannot be combined with shorten_after"))
	if err == nil && c.ShortenAfter != 0 && (lease != 0 || minHold != 0) {
		err = path.invalid("shorten_after", "cannot be combined with lease or min_hold; set them in the renewal before", "")
	}
	return c, cmp.Or(err, path.checkGrantID(req.GetGrantId()), path.checkHolder(caller.Session, req.GetNamespace()), leaseErr, minHoldErr)
}

func (b *commandBuilder) convert(path fieldPath, req *v1.ConvertRequest) (lockcmd.Command, *v1.Error) {
	caller, err := b.caller(path, req)
	if err := cmp.Or(
		err,
		path.checkGrantID(req.GetGrantId()),
		path.checkHolder(caller.Session, req.GetNamespace()),
		path.checkPriority(req.GetPriority()),
	); err != nil {
		return nil, err
	}
	c := &lockcmd.Convert{
		Caller:    caller,
		Grant:     lockcmd.GrantID(req.GetGrantId()),
		Name:      req.GetName(),
		Namespace: req.GetNamespace(),
		Priority:  req.GetPriority(),
	}
	if c.Name != "" || req.GetDrop() {
		if err := path.checkName("name", req.GetName()); err != nil {
			return nil, err
		}
	}
	if c.Parents, err = path.parseGrantRefs("parents", req.GetParents(), 0); err != nil {
		return nil, err
	}
	if c.Mode, err = path.parseTargetMode(req); err != nil {
		return nil, err
	}
	if c.WaitLimit, err = path.parseDuration("wait", req.GetWait(), 0); err != nil {
		return nil, err
	}
	if c.OnDeadlock, err = path.parseDeadlockAction(req.GetOnDeadlock()); err != nil {
		return nil, err
	}
	return c, nil
}

// parseTargetMode returns the mode to convert to, or None to drop the claim. Unlike an acquire, a
// conversion has no default mode, so that an omitted field cannot upgrade a lock by accident.
func (p fieldPath) parseTargetMode(req *v1.ConvertRequest) (lockcmd.Mode, *v1.Error) {
	hasMode := req.GetMode() != v1.Mode_MODE_UNSPECIFIED
	if req.GetDrop() {
		return lockcmd.None, p.forbid("mode", hasMode, "cannot be combined with drop")
	}
	if !hasMode {
		return lockcmd.None, apierror.ForField(apierror.InvalidMode, p.join("mode"), "missing", "set mode or drop")
	}
	return p.parseMode(req.GetMode())
}

func (b *commandBuilder) cancel(path fieldPath, req *v1.CancelRequest) (lockcmd.Command, *v1.Error) {
	caller, err := b.caller(path, req)
	if err := cmp.Or(err, CheckSessionID(uint64(caller.Session))); err != nil {
		return nil, err
	}
	if caller.Request == 0 {
		return nil, path.invalid("request_id", "missing", "at least 1")
	}
	return &lockcmd.Cancel{Caller: caller}, nil
}
