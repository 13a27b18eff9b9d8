package authn

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/auth"
)

// claims is the payload of a verified JWT.
type claims map[string]any

// UnmarshalJSON keeps numbers as text, so that large IDs are compared exactly.
func (c *claims) UnmarshalJSON(data []byte) error {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	return decoder.Decode((*map[string]any)(c))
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
	return &auth.Identity{Principal: principal, Groups: p.groups(c), Method: auth.MethodOIDC, Expiry: expiry}, nil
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
