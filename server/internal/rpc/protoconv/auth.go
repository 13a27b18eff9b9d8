package protoconv

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"regexp"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/lockname"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/catalog"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/policy/policyproto"
	"github.com/holdfast-dev/holdfast/server/internal/policy/slips"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

const (
	defaultTokenTTL    = 90 * day
	maxAssumedGroups   = 1024
	apiTokenPagePrefix = "t:"
)

var (
	tokenTTLRange  = DurationRange{time.Second, 3650 * day, apierror.InvalidArgument}
	tokenIDPattern = regexp.MustCompile(`^[0-9a-f]{16}$`)
)

// Sender is the identity that commands carry into the log.
type Sender struct {
	Principal string
	Groups    []string
}

func (s Sender) caller() lockcmd.Caller {
	return lockcmd.Caller{Principal: s.Principal, Groups: s.Groups}
}

// ParsePolicy validates the policy of a request as the lock table will.
func ParsePolicy(p *v1.Policy) (policy.Document, *v1.Error) {
	if p == nil {
		return policy.Document{}, apierror.Invalid("policy", "missing", "send an empty policy to remove all roles")
	}
	document := policyproto.FromProto(p)
	_, err := policy.Compile(document)
	if invalid, ok := errors.AsType[*policy.Error](err); ok {
		field := invalid.Field
		if field != "policy" {
			field = "policy." + field
		}
		return document, apierror.Invalid(field, invalid.Problem, invalid.Limit)
	}
	return document, apierror.FromError(err)
}

func setPolicyCommand(req *v1.SetPolicyRequest, sender Sender) (lockcmd.Command, *v1.Error) {
	document, err := ParsePolicy(req.GetPolicy())
	if err != nil {
		return nil, err
	}
	return &lockcmd.SetPolicy{
		Principal:        sender.Principal,
		Groups:           sender.Groups,
		Policy:           document,
		CheckRevision:    req.ExpectedRevision != nil,
		ExpectedRevision: req.GetExpectedRevision(),
		Rollback:         req.GetRollback(),
	}, nil
}

// ParseTokenTTL returns the lifetime of a new API token in milliseconds.
func ParseTokenTTL(req *v1.CreateTokenRequest) (lockcmd.Millis, *v1.Error) {
	if req.GetTtl() == nil {
		return defaultTokenTTL.Milliseconds(), nil
	}
	return fieldPath{}.parseDurationIn(tokenTTLRange, "ttl", req.GetTtl())
}

func createTokenCommand(req *peerv1.CreateToken, sender Sender) (lockcmd.Command, *v1.Error) {
	if !slips.IsTokenName(req.GetName()) {
		return nil, apierror.Invalid("name", "not a token name", slips.TokenNameRule)
	}
	if len(req.GetHash()) != sha256.Size {
		return nil, apierror.Invalid("hash", fmt.Sprintf("%d bytes", len(req.GetHash())), "exactly 32 bytes")
	}
	return &lockcmd.CreateToken{
		Principal: sender.Principal,
		Groups:    sender.Groups,
		ID:        req.GetId(),
		Name:      req.GetName(),
		Hash:      [sha256.Size]byte(req.GetHash()),
		CreatedAt: req.GetCreateTimeMs(),
		ExpiresAt: req.GetExpireTimeMs(),
	}, CheckTokenID(req.GetId())
}

func revokeTokenCommand(req *v1.RevokeTokenRequest, sender Sender) (lockcmd.Command, *v1.Error) {
	return &lockcmd.RevokeToken{Principal: sender.Principal, Groups: sender.Groups, ID: req.GetId()}, CheckTokenID(req.GetId())
}

// CheckTokenID validates the ID of an API token. It does not quote the value, because a caller may have sent the secret by mistake.
func CheckTokenID(id string) *v1.Error {
	if !tokenIDPattern.MatchString(id) {
		return apierror.Invalid("id", "not a token ID", "16 hexadecimal digits")
	}
	return nil
}

// APIToken converts a token, leaving out its hash.
func APIToken(token catalog.APIToken) *v1.ApiToken {
	return &v1.ApiToken{
		Id:         token.ID,
		Name:       token.Name,
		CreateTime: timestamppb.New(time.UnixMilli(token.CreatedAt)),
		ExpireTime: timestamppb.New(time.UnixMilli(token.ExpiresAt)),
		CreatedBy:  token.CreatedBy,
	}
}

func createdToken(c *lockcmd.CreateToken) *v1.ApiToken {
	return APIToken(catalog.APIToken{ID: c.ID, Name: c.Name, CreatedAt: c.CreatedAt, ExpiresAt: c.ExpiresAt, CreatedBy: c.Principal})
}

// APITokenPageToken returns the page token that continues after the API token with the given ID.
func APITokenPageToken(lastID string) string { return encodePageToken(apiTokenPagePrefix, lastID) }

// ParseAPITokenPageToken returns the ID after which a page of API tokens starts, or "".
func ParseAPITokenPageToken(token string) (string, *v1.Error) {
	return decodePageToken(apiTokenPagePrefix, token)
}

// ParseCheckAccess validates req and returns its action and namespace.
func ParseCheckAccess(req *v1.CheckAccessRequest) (action policy.Action, namespace string, err *v1.Error) {
	action, known := policy.ParseAction(req.GetAction())
	if !known {
		return 0, "", apierror.Invalid("action", fmt.Sprintf("unknown action %q", apierror.Truncate(req.GetAction())), policy.ActionNames)
	}
	if n := len(req.GetGroups()); n > maxAssumedGroups {
		return 0, "", apierror.Invalid("groups", fmt.Sprintf("%d groups", n), fmt.Sprintf("at most %d", maxAssumedGroups))
	}
	var root fieldPath
	namespace, err = ParseNamespace(req.GetNamespace())
	if req.GetName() != "" {
		err = cmp.Or(err, CheckName(req.GetName()), root.forbid("name", action.IsCluster(), "not allowed with a cluster action"))
	}
	for i, group := range req.GetGroups() {
		err = cmp.Or(err, root.checkString(fmt.Sprintf("groups[%d]", i), group, policy.MaxSubjectBytes))
	}
	return action, namespace, cmp.Or(
		err,
		root.checkString("principal", req.GetPrincipal(), policy.MaxSubjectBytes),
		root.forbid("groups", len(req.GetGroups()) > 0 && req.GetPrincipal() == "", "requires principal"),
	)
}

// CheckAuditFilters validates the prefix and the lengths of the free-form fields of an audit query.
func CheckAuditFilters(req *v1.ListAuditRecordsRequest) *v1.Error {
	const maxKeywordBytes = 128
	var root fieldPath
	return cmp.Or(
		CheckPrefix(req.GetPrefix()),
		root.checkString("principal", req.GetPrincipal(), policy.MaxSubjectBytes),
		root.checkString("action", req.GetAction(), maxKeywordBytes),
		root.checkString("target", req.GetTarget(), lockname.MaxNameBytes),
		root.checkString("result", req.GetResult(), maxKeywordBytes),
		root.checkString("page_token", req.GetPageToken(), maxPageTokenBytes),
	)
}
