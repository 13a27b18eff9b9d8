package catalog

import (
	"slices"
	"strings"
)

// TokenSet is an immutable set of unrevoked tokens, so it is safe for concurrent use. It includes expired
// tokens that have not been pruned. The zero value is empty.
type TokenSet struct {
	sorted []*APIToken // by ID
}

// newTokenSet takes ownership of tokens.
func newTokenSet(tokens []*APIToken) *TokenSet {
	slices.SortFunc(tokens, func(a, b *APIToken) int { return strings.Compare(a.ID, b.ID) })
	return &TokenSet{tokens}
}

// Get returns a token. ok is false if it is unknown or revoked. The catalog has no wall clock, so the caller
// must check ExpiresAt.
func (s *TokenSet) Get(id string) (token APIToken, ok bool) {
	if i, found := s.find(id); found {
		return *s.sorted[i], true
	}
	return APIToken{}, false
}

// All yields the tokens in ID order.
func (s *TokenSet) All(yield func(APIToken) bool) {
	for _, token := range s.sorted {
		if !yield(*token) {
			return
		}
	}
}

// List returns up to limit tokens with IDs greater than after, in ID order. more reports whether another page
// follows.
func (s *TokenSet) List(after string, limit int) (tokens []APIToken, more bool) {
	start, found := s.find(after)
	if found {
		start++
	}
	rest := s.sorted[start:]
	for _, token := range rest[:min(limit, len(rest))] {
		tokens = append(tokens, *token)
	}
	return tokens, len(rest) > limit
}

func (s *TokenSet) find(id string) (at int, found bool) {
	return slices.BinarySearchFunc(s.sorted, id, func(token *APIToken, id string) int { return strings.Compare(token.ID, id) })
}

// with returns a copy of the set with a token added.
func (s *TokenSet) with(token *APIToken) *TokenSet {
	i, _ := s.find(token.ID)
	return &TokenSet{slices.Concat(s.sorted[:i], []*APIToken{token}, s.sorted[i:])}
}

// without returns a copy of the set with one of its tokens removed.
func (s *TokenSet) without(id string) *TokenSet {
	i, _ := s.find(id)
	return &TokenSet{slices.Concat(s.sorted[:i], s.sorted[i+1:])}
}
