package model

import "slices"

// resizeOf returns the size that the policy imposes on a semaphore, or 0 (HF-27.11).
func (t *Table) resizeOf(namespace, name string) uint32 {
	return find(t.Policy.Locks, func(p LockPolicy) bool { return p.Namespace == namespace && p.Prefix == name }).Resize
}

// resize applies the policy to the semaphores that are in use, and serves their namespaces.
func (t *Table) resize() {
	var changed []string
	for _, p := range t.Policy.Locks {
		if size, _ := t.Semaphore(p.Namespace, p.Prefix); p.Resize != 0 && size != 0 && size != p.Resize {
			t.resizeSemaphore(p)
			if !slices.Contains(changed, p.Namespace) {
				changed = append(changed, p.Namespace)
			}
		}
	}
	for _, namespace := range changed {
		t.serve(namespace)
	}
}

func (t *Table) resizeSemaphore(p LockPolicy) {
	resized := func(namespace string, claims []Claim) []Claim {
		claims = slices.Clone(claims)
		for i, c := range claims {
			if namespace == p.Namespace && c.Name == p.Prefix && c.Take > 0 {
				claims[i].Permits = p.Resize
			}
		}
		return claims
	}
	for _, g := range t.Grants {
		g.Explicit, g.Claims = resized(g.Session.Namespace, g.Explicit), resized(g.Session.Namespace, g.Claims)
	}
	for _, g := range t.Tombstones {
		g.Claims = resized(g.Namespace, g.Claims)
		for i, c := range g.Claims {
			if c.Numbered && c.Slots == "" {
				g.Claims[i].Take = c.Permits
			}
		}
	}
	for _, r := range t.Queue {
		r.Claims = resized(r.Session.Namespace, r.Claims)
		if c := claimOn(r.Claims, p.Prefix); c.Take > c.Permits {
			t.fail(r, "take")
		}
	}
}

// declaredClaims returns all claims of a declaration, with the sizes that the safety test uses (HF-29.6).
func (t *Table) declaredClaims(namespace string, d Declaration) []Claim {
	claims := withImplied(d.Claims)
	for i, c := range claims {
		if size := t.resizeOf(namespace, c.Name); size != 0 && c.Take > 0 {
			claims[i].Permits = max(size, c.Take)
		}
	}
	return claims
}
