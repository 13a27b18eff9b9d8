package admission

import (
	"context"
	"fmt"
	"net/http"
	"testing"
)

// HF-16.8: a tenant leaves a fifth to others, even with many principals or many namespaces.
func TestOneTenantCannotTakeAllStreams(t *testing.T) {
	for _, tenant := range []func(string) Tenant{
		func(other string) Tenant { return Tenant{"greedy", other} },
		func(other string) Tenant { return Tenant{other, "greedy"} },
	} {
		budget := NewBudget(200 * CallBytes)
		var releases []func()
		for i := range 100 {
			if release, rejection := budget.Reserve(t.Context(), tenant(fmt.Sprint(i))); rejection == nil {
				releases = append(releases, release)
			}
		}
		release, rejection := budget.Reserve(t.Context(), Tenant{"modest", "modest"})
		if len(releases) != 80 || rejection != nil {
			t.Fatalf("one tenant got %d of 100 streams, and the next got %v; want 80 and success", len(releases), rejection)
		}
		for _, release := range append(releases, release) {
			release()
		}
		if budget.Stats().ReservedBytes != 0 || len(budget.longLived.bytes) != 0 {
			t.Errorf("leaked %+v, %v", budget.Stats(), budget.longLived.bytes)
		}
	}
}

// HF-16.10: large batches, and requests that are blocked in authentication, have bounded memory.
func TestPendingRequestsAreBounded(t *testing.T) {
	for name, begin := range map[string]func(*exchange) (func(), bool){
		"authentication": (*exchange).BeginWait,
		"batch": func(e *exchange) (func(), bool) {
			return e.encoded, e.conn.budget.ReserveBatch(context.WithValue(t.Context(), exchangeKey{}, e), Tenant{}, 1<<20) == nil
		},
	} {
		c := &conn{budget: NewBudget(10 << 20)}
		next := func() (func(), bool) {
			return begin(&exchange{conn: c, request: &http.Request{ProtoMajor: 2, ContentLength: -1}})
		}
		for range 2 {
			done, first := next()
			if _, second := next(); !first || second {
				t.Fatalf("%s: admitted = %t, %t; want only the first", name, first, second)
			}
			done()
		}
	}
}
