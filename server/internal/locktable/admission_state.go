package locktable

import (
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// APIToken describes an API token (HF-15.4). The table never sees its secret.
type APIToken struct {
	ID        string
	Name      string   // the token authenticates as the principal token:NAME
	Hash      [32]byte // of the secret
	CreatedAt int64    // Unix time in milliseconds
	ExpiresAt int64    // Unix time in milliseconds
	CreatedBy string   // principal
}

// AdmissionState is what admits a request at one position in the log: the policy, the API tokens and the
// placements. It is immutable, so it can be retained and read concurrently with Apply.
type AdmissionState struct {
	Policy   *policy.Policy // never nil
	Revision uint64         // number of times that the policy has changed
	Sharding Sharding

	apiTokens  []*APIToken                 // sorted by ID; excludes revoked tokens
	placements map[string]*storedPlacement // by namespace
}

// NewAdmissionState returns the state of a new cluster, which has an empty policy and no tokens.
func NewAdmissionState() *AdmissionState {
	return &AdmissionState{Policy: &policy.Policy{}, placements: map[string]*storedPlacement{}}
}

// clone returns a shallow copy.
func (a *AdmissionState) clone() *AdmissionState { return new(*a) }

func (a *AdmissionState) withTokens(tokens []*APIToken) *AdmissionState {
	a = a.clone()
	a.apiTokens = tokens
	return a
}

// AdmissionState returns the current policy and API tokens.
func (t *Table) AdmissionState() *AdmissionState { return t.admission }

// Token returns a token. ok is false if it is unknown or revoked. The table has no wall clock, so
// the caller must check ExpiresAt.
func (a *AdmissionState) Token(id string) (token APIToken, ok bool) {
	if i, found := a.find(id); found {
		return *a.apiTokens[i], true
	}
	return APIToken{}, false
}

// Tokens returns up to limit tokens with IDs greater than after, in ID order. They include expired
// tokens that have not been pruned. more reports whether another page follows.
func (a *AdmissionState) Tokens(after string, limit int) (tokens []APIToken, more bool) {
	start, found := a.find(after)
	if found {
		start++
	}
	rest := a.apiTokens[start:]
	for _, token := range rest[:min(limit, len(rest))] {
		tokens = append(tokens, *token)
	}
	return tokens, len(rest) > limit
}

func (a *AdmissionState) find(id string) (at int, found bool) {
	return slices.BinarySearchFunc(a.apiTokens, id, func(token *APIToken, id string) int {
		return strings.Compare(token.ID, id)
	})
}

// withToken returns a copy of the state with a token added.
func (a *AdmissionState) withToken(token *APIToken) *AdmissionState {
	i, _ := a.find(token.ID)
	return a.withTokens(slices.Concat(a.apiTokens[:i], []*APIToken{token}, a.apiTokens[i:]))
}

// withoutToken returns a copy of the state with one of its tokens removed.
func (a *AdmissionState) withoutToken(id string) *AdmissionState {
	i, _ := a.find(id)
	return a.withTokens(slices.Concat(a.apiTokens[:i], a.apiTokens[i+1:]))
}
