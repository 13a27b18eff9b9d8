package protoconv

import (
	"cmp"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// Commands validates a call and returns its lock table commands: one per operation for Execute, and
// exactly one for any other call. One invalid operation fails the whole call.
func Commands(call *peerv1.Call, sender Sender) ([]lockcmd.Command, *v1.Error) {
	var command lockcmd.Command
	var err *v1.Error
	switch c := call.GetCall().(type) {
	case *peerv1.Call_Execute:
		return batchCommands(c.Execute, sender)
	case *peerv1.Call_Operation:
		command, err = OperationCommand(c.Operation, sender)
		setProvisional(command, call.GetProvisional())
	case *peerv1.Call_Abandon:
		command = &lockcmd.Cancel{
			Caller:    sender.caller(),
			Namespace: c.Abandon.GetNamespace(),
			Nonce:     c.Abandon.GetNonce(),
		}
	case *peerv1.Call_RecordAction:
		r := c.RecordAction
		command = &lockcmd.RecordAction{
			Principal: sender.Principal, Groups: sender.Groups,
			Action: r.GetAction(), Target: r.GetTarget(), Result: r.GetResult(), Reason: r.GetReason(),
		}
	case *peerv1.Call_OpenSession:
		command, err = openSessionCommand(c.OpenSession, sender)
	case *peerv1.Call_RenewSession:
		command, err = renewSessionCommand(c.RenewSession, sender)
	case *peerv1.Call_CloseSession:
		command, err = closeSessionCommand(c.CloseSession, sender)
	case *peerv1.Call_RevokeGrant:
		command, err = revokeGrantCommand(c.RevokeGrant, sender)
	case *peerv1.Call_RevokeSession:
		command, err = revokeSessionCommand(c.RevokeSession, sender)
	case *peerv1.Call_RequestRelease:
		command, err = requestReleaseCommand(c.RequestRelease, sender)
	case *peerv1.Call_ClearTombstone:
		command, err = clearTombstoneCommand(c.ClearTombstone, sender)
	case *peerv1.Call_Freeze:
		command, err = freezeCommand(c.Freeze, sender)
	case *peerv1.Call_Thaw:
		command, err = thawCommand(c.Thaw, sender)
	case *peerv1.Call_EndGracePeriod:
		command = &lockcmd.EndGrace{Principal: sender.Principal, Groups: sender.Groups}
	case *peerv1.Call_SetPolicy:
		command, err = setPolicyCommand(c.SetPolicy, sender)
	case *peerv1.Call_CreateToken:
		command, err = createTokenCommand(c.CreateToken, sender)
	case *peerv1.Call_RevokeToken:
		command, err = revokeTokenCommand(c.RevokeToken, sender)
	default:
		err = apierror.Invalid("call", "missing or unsupported", "")
	}
	if err != nil {
		return nil, err
	}
	return []lockcmd.Command{command}, nil
}

func openSessionCommand(req *v1.OpenSessionRequest, sender Sender) (lockcmd.Command, *v1.Error) {
	var root fieldPath
	namespace, namespaceErr := ParseNamespace(req.GetNamespace())
	ttl, ttlErr := root.parseDuration("ttl", req.GetTtl(), defaultTTL)
	command := &lockcmd.OpenSession{
		Principal: sender.Principal,
		Groups:    sender.Groups,
		Namespace: namespace,
		TTL:       ttl,
		Metadata:  req.GetMetadata(),
		Nonce:     req.GetNonce(),
	}
	return command, cmp.Or(
		namespaceErr,
		ttlErr,
		root.checkString("metadata", req.GetMetadata(), maxMetadataBytes),
		root.checkString("nonce", req.GetNonce(), maxNonceBytes),
	)
}

func renewSessionCommand(req *v1.RenewSessionRequest, sender Sender) (lockcmd.Command, *v1.Error) {
	return &lockcmd.RenewSession{
		Principal: sender.Principal,
		Groups:    sender.Groups,
		Session:   lockcmd.SessionID(req.GetSessionId()),
		Acked:     req.GetAcked(),
	}, CheckSessionID(req.GetSessionId())
}

func closeSessionCommand(req *v1.CloseSessionRequest, sender Sender) (lockcmd.Command, *v1.Error) {
	return &lockcmd.CloseSession{
		Principal: sender.Principal,
		Groups:    sender.Groups,
		Session:   lockcmd.SessionID(req.GetSessionId()),
		Abandon:   req.GetAbandon(),
	}, CheckSessionID(req.GetSessionId())
}

func revokeGrantCommand(req *v1.RevokeGrantRequest, sender Sender) (lockcmd.Command, *v1.Error) {
	var root fieldPath
	command := &lockcmd.RevokeGrant{
		Principal: sender.Principal,
		Groups:    sender.Groups,
		Grant:     lockcmd.GrantID(req.GetGrantId()),
		Session:   lockcmd.SessionID(req.GetSessionId()),
		Namespace: req.GetNamespace(),
		Reason:    req.GetReason(),
	}
	return command, cmp.Or(
		root.checkGrantID(req.GetGrantId()),
		CheckSessionID(req.GetSessionId()),
		checkNamespace(req.GetNamespace()),
		root.checkString("reason", req.GetReason(), maxMetadataBytes),
	)
}

func revokeSessionCommand(req *v1.RevokeSessionRequest, sender Sender) (lockcmd.Command, *v1.Error) {
	command := &lockcmd.RevokeSession{
		Principal: sender.Principal,
		Groups:    sender.Groups,
		Session:   lockcmd.SessionID(req.GetSessionId()),
		Namespace: req.GetNamespace(),
		Reason:    req.GetReason(),
	}
	return command, cmp.Or(
		CheckSessionID(req.GetSessionId()),
		checkNamespace(req.GetNamespace()),
		fieldPath{}.checkString("reason", req.GetReason(), maxMetadataBytes),
	)
}

// setProvisional passes the flag of a call on to its command, which may be nil (HF-32.5).
func setProvisional(command lockcmd.Command, provisional bool) {
	switch c := command.(type) { //nolint:gochecksumtype // the other commands recall nothing
	case *lockcmd.Acquire:
		c.Provisional = provisional
	case *lockcmd.Convert:
		c.Provisional = provisional
	}
}
