package authn

import (
	"bytes"
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4/json"

	"github.com/holdfast-dev/holdfast/server/internal/security/auth"
	"github.com/holdfast-dev/holdfast/server/internal/wallclock"
)

const (
	// notBeforeLeeway is how far a provider's clock may be ahead of this node's.
	notBeforeLeeway = 5 * time.Minute
	// maxUnixSeconds is the end of the year 9999.
	maxUnixSeconds = 253402300799
)

// claims is the payload of a JWT. Names are case-sensitive (RFC 7519), so it must not be decoded into
// a struct by encoding/json, which would take EXP for exp.
type claims map[string]any

// parseClaims rejects duplicate names. It keeps numbers as text, so that large IDs are compared exactly.
func parseClaims(payload []byte) (c claims, err error) {
	decoder := json.NewDecoder(bytes.NewReader(payload))
	decoder.SetNumberType(json.UnmarshalJSONNumber)
	err = decoder.Decode(&c)
	return c, err
}

// date returns a claim that is a number of seconds since the Unix epoch.
func (c claims) date(name string) (time.Time, error) {
	number, _ := c[name].(json.Number)
	seconds, err := number.Float64()
	if err != nil || seconds < 0 || seconds > maxUnixSeconds {
		return time.Time{}, invalid("the token's %s claim must be a number of seconds between 0 and %d", name, int64(maxUnixSeconds))
	}
	return time.Unix(int64(seconds), 0), nil
}

// checkLifetime returns the expiry of a token that is valid at the given time.
func (c claims) checkLifetime(now wallclock.Reading) (time.Time, error) {
	expiry, err := c.date("exp")
	if err = cmp.Or(err, checkExpiry(expiry, now)); err != nil {
		return expiry, err
	}
	if c["nbf"] != nil {
		notBefore, err := c.date("nbf")
		if err != nil {
			return expiry, err
		}
		if notBefore.After(now.Latest().Add(notBeforeLeeway)) {
			return expiry, invalid("the token is not valid yet")
		}
	}
	issued, _ := c.date("iat") // optional
	return expiry, checkIssued(issued, now)
}

var pointerEscapes = strings.NewReplacer("~1", "/", "~0", "~")

// get returns the claim with the given name or JSON Pointer (RFC 6901), or nil.
func (c claims) get(selector string) any {
	path, nested := strings.CutPrefix(selector, "/")
	if !nested {
		return c[selector]
	}
	var value any = map[string]any(c)
	for key := range strings.SplitSeq(path, "/") {
		object, _ := value.(map[string]any)
		value = object[pointerEscapes.Replace(key)]
	}
	return value
}

// values returns a scalar claim, or the scalars in a list claim, as text.
func (c claims) values(selector string) []string {
	claim := c.get(selector)
	list, ok := claim.([]any)
	if !ok {
		list = []any{claim}
	}
	var values []string
	for _, item := range list {
		switch item := item.(type) {
		case string:
			values = append(values, item)
		case json.Number:
			values = append(values, item.String())
		case bool:
			values = append(values, strconv.FormatBool(item))
		}
	}
	return values
}

// identity maps claims to an identity. Every name gets the provider's prefix, and provider names
// contain no colon, so no claim can produce a subject of another provider or kind (HF-14.6).
func (p *provider) identity(c claims, expiry time.Time) (*auth.Identity, error) {
	for selector, want := range p.RequiredClaims {
		if !slices.Contains(c.values(selector), want) {
			return nil, invalid("the token's %s claim does not have the required value", selector)
		}
	}
	selector := cmp.Or(p.SubjectClaim, "sub")
	subject, _ := c.get(selector).(string)
	principal := "oidc:" + p.Name + ":" + subject
	if subject == "" || !validSubject(principal) {
		return nil, invalid("the token's %s claim must be printable text that gives a principal of at most %d bytes",
			selector, maxSubjectBytes)
	}
	// Many providers let users enter any address.
	if strings.TrimPrefix(selector, "/") == "email" && !slices.Contains(c.values("email_verified"), "true") {
		return nil, invalid("the token's email_verified claim must be true")
	}
	return &auth.Identity{Principal: principal, Groups: p.groups(c), GroupsOmitted: p.omitsGroups(c), Method: auth.MethodOIDC, Expiry: expiry}, nil
}

// omitsGroups reports whether the token has a marker in place of the groups claim. Entra ID sends one for a
// user with too many groups: a distributed claim (OpenID Connect Core, section 5.6.2), or hasgroups.
func (p *provider) omitsGroups(c claims) bool {
	name := strings.TrimPrefix(p.GroupsClaim, "/")
	return name != "" && c.get(p.GroupsClaim) == nil &&
		(c.get("/_claim_names/"+name) != nil || name == "groups" && slices.Contains(c.values("hasgroups"), "true"))
}

// groups omits names that no role could list. Groups only ever add access, so that is safe.
func (p *provider) groups(c claims) []string {
	if p.GroupsClaim == "" {
		return nil
	}
	var groups []string
	for _, name := range c.values(p.GroupsClaim) {
		if group := "group:" + p.Name + ":" + name; name != "" && validSubject(group) {
			groups = append(groups, group)
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}
