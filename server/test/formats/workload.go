package formats

import (
	"errors"
	"maps"
	"slices"
	"strconv"
	"time"
)

const policyYAML = `roles:
  - name: billing
    subjects: ["token:billing", "group:corp:finance"]
    rules:
      - {actions: [lock, revoke], namespace: default, prefix: invoices}
      - {actions: [monitor]}
quotas:
  - {namespace: tenant, rate: 5000, burst: 500, max_sessions: 100, max_grants: 1000, max_waiters: 50, max_watches: 9, max_bytes: 9000000}
  - {principal: "token:billing", rate: 5000}
audit:
  - {namespace: default, prefix: invoices}
  - {namespace: default, prefix: devices}
  - {namespace: tenant}
locks:
  - {namespace: default, prefix: limited, min_ttl: 2s, max_ttl: 1h, min_hold: 1s, max_hold: 2h, lock_delay: 1s, max_waiters: 7}
  - {namespace: default, prefix: pool, permits: 5}
  - {namespace: default, prefix: ranked, rank: 3, ordering: enforce}
  - {namespace: tenant, prefix: reports, max_hold: 3h}
  - {namespace: default, prefix: devices/1, resize: 4}
  - {namespace: tenant, prefix: devices, resize: 6}
`

// session sends requests with increasing IDs.
type session struct {
	w        *writer
	id       string
	requests int
}

func (w *writer) openSession(namespace, nonce string) *session {
	opened := w.call("SessionService/OpenSession", object{"namespace": namespace, "ttl": "3600s", "metadata": "client " + nonce, "nonce": "fixture-session-" + nonce})
	return &session{w: w, id: w.field(opened, "sessionId")}
}

// request returns the step that executes one operation. Repeating it returns the stored result.
func (s *session) request(operation string, fields object) Step {
	s.requests++
	fields = maps.Clone(fields)
	fields["requestId"] = strconv.Itoa(s.requests)
	return call("LockService/Execute", object{"sessionId": s.id, "operations": []any{object{operation: fields}}}, "results")
}

func (s *session) execute(operation string, fields object) any {
	return s.w.do(s.request(operation, fields).wanting(object{"results": []any{object{operation: object{}}}}))
}

// acquire returns the ID of the new grant.
func (s *session) acquire(owner, name string, options object) string {
	fields := object{"owner": owner, "name": name}
	maps.Copy(fields, options)
	return s.w.field(s.execute("acquire", fields), "results", 0, "acquire", "grant", "id")
}

func (s *session) enqueue(owner, name string) {
	s.execute("acquire", object{"owner": owner, "name": name, "wait": "3000s", "priority": 4, "metadata": "waiting", "onDeadlock": "DEADLOCK_ACTION_ABORT_WAIT"})
}

// useLocks leaves grants, waiters, tombstones and a freeze of every kind, under names that end in
// suffix. It returns a request whose result the lock table has stored.
func (w *writer) useLocks(suffix string) (retry Step) {
	a, b, tenant := w.openSession("default", "a"+suffix), w.openSession("default", "b"+suffix), w.openSession("tenant", "t"+suffix)
	shared := object{"mode": "MODE_SHARED"}
	name := func(prefix string) string { return prefix + "/" + suffix }

	for range 3 {
		a.execute("release", object{"grantId": a.acquire("past", name("invoices/paid"), nil)})
	}
	held := a.acquire("main", name("invoices/open"), object{"metadata": "Zoë's job", "lease": "3000s", "maxHold": "7200s", "lockDelay": "30s", "notifyContention": true})
	a.execute("renew", object{"grantId": held, "lease": "3300s"})
	b.enqueue("waiter", name("invoices/open"))
	b.enqueue("impatient", name("invoices/open"))
	w.call("LockService/Cancel", object{"sessionId": b.id, "requestId": strconv.Itoa(b.requests)})
	for range 2 {
		a.acquire("nested", name("reentrant"), object{"reentrant": true})
	}
	a.acquire("reader", name("shared"), shared)
	upgraded := b.acquire("reader", name("shared"), shared)
	b.execute("convert", object{"grantId": upgraded, "mode": "MODE_EXCLUSIVE", "wait": "3000s"})
	a.execute("convert", object{"grantId": a.acquire("writer", name("downgraded"), nil), "mode": "MODE_SHARED"})
	a.acquire("multi", "", object{"claims": []any{object{"name": name("multi/x"), "mode": "MODE_EXCLUSIVE"}, object{"name": name("multi/y"), "mode": "MODE_SHARED_INTENTION_EXCLUSIVE"}}})
	a.acquire("worker", name("semaphore"), object{"permits": 3, "take": 2})
	a.acquire("worker", name("pool"), object{"take": 1})
	a.acquire("device", name("devices"), object{"permits": 3, "take": 2, "numbered": true, "slots": []any{2}})
	a.execute("release", object{"grantId": a.acquire("cooling", name("devices"), object{"permits": 3, "numbered": true, "minHold": "3000s"})})
	b.execute("acquire", object{"owner": "device", "name": name("devices"), "permits": 3, "take": 2, "numbered": true, "slots": []any{1, 0}, "wait": "3000s",
		"parents": []any{object{"grantId": held, "sessionId": a.id}}})
	a.execute("renew", object{"grantId": a.acquire("leader", name("invoices/leader"), object{"metadata": "first"}), "metadata": "second"})
	a.acquire("policy", name("limited"), nil)
	a.acquire("idle", name("cached/idle"), object{"cached": true})
	a.acquire("recalled", name("cached/recalled"), object{"cached": true})
	b.execute("acquire", object{"owner": "recalling", "name": name("cached/recalled")})
	a.execute("renew", object{"grantId": a.acquire("busy", name("cached/busy"), object{"cached": true})})
	a.execute("release", object{"grantId": a.acquire("released", name("cached/released"), object{"cached": true})})
	b.requests++
	w.call("LockService/Acquire", object{"sessionId": b.id, "requestId": strconv.Itoa(b.requests), "owner": "provisional", "name": name("cached/busy")})
	a.acquire("ordered", name("ranked"), nil)
	parent := []any{object{"grantId": a.acquire("parent", name("scope"), nil), "sessionId": a.id}}
	a.acquire("child", name("scope/child"), object{"parents": parent})
	a.acquire("declared", name("declared/x"), object{"declaration": object{"id": "job" + suffix, "claims": []any{
		object{"name": name("declared/x"), "mode": "MODE_EXCLUSIVE"}, object{"name": name("declared/y"), "mode": "MODE_EXCLUSIVE"},
	}}})

	a.acquire("cycle", name("deadlock/x"), nil)
	b.acquire("cycle", name("deadlock/y"), nil)
	a.enqueue("cycle", name("deadlock/y"))
	b.enqueue("cycle", name("deadlock/x"))

	a.execute("release", object{"grantId": a.acquire("cron", name("cron"), object{"minHold": "3000s"})})
	w.call("AdminService/RevokeGrant", object{"sessionId": a.id, "grantId": a.acquire("stuck", name("invoices/revoked"), nil), "reason": "stuck"})
	w.call("AdminService/RequestRelease", object{"sessionId": a.id, "grantId": a.acquire("slow", name("asked"), nil), "reason": "maintenance", "revokeAfter": "3000s"})
	w.call("AdminService/Freeze", object{"prefix": name("frozen"), "reason": "migration"})
	b.enqueue("frozen", name("frozen"))
	w.call("LockService/Acquire", object{"name": name("implicit"), "ttl": "3600s", "nonce": "fixture-implicit-" + suffix})
	tenant.acquire("main", name("reports"), nil)

	retry = a.request("acquire", object{"owner": "retry", "name": name("retried")})
	w.do(retry)
	return retry
}

// createToken stores a new API token in NAME.token, and returns the step that uses it.
func (w *writer) createToken(name, ttl string) (use Step, id string) {
	created := w.call("AuthService/CreateToken", object{"name": name, "ttl": ttl})
	w.writeFile(name+".token", w.field(created, "secret"))
	use = call("AuthService/WhoAmI", nil, "").wanting(object{"principal": "token:" + name})
	use.Token = name + ".token"
	if expiry := w.field(created, "token", "expireTime"); w.err == nil {
		use.Expires, w.err = time.Parse(time.RFC3339, expiry)
	}
	return use, w.field(created, "token", "id")
}

// useEverything fills a node with a snapshot and a log after it. It returns the steps that read the
// replicated state, and those that read what the node itself has recorded or handed out.
func (w *writer) useEverything(snapshot string) (state, local []Step) {
	w.writeFile("policy.yaml", "audit: [{namespace: default}]\n")
	w.call("AuthService/GetPolicy", nil) // waits for a leader
	w.run("policy apply --yes -f policy.yaml")
	w.writeFile("policy.yaml", policyYAML)
	w.run("policy apply --yes -f policy.yaml")
	w.remove("policy.yaml")
	billing, _ := w.createToken("billing", "315360000s")
	_, revoked := w.createToken("revoked", "3600s")
	w.call("AuthService/RevokeToken", object{"id": revoked})
	retryInSnapshot := w.useLocks("1")
	w.run(snapshot)

	listener := w.openSession("default", "listener")
	watch := Step{Call: "LockService/WatchLocks", Request: object{"prefix": "invoices"}, Messages: 1}
	watch.Request = object{"prefix": "invoices", "cursor": w.field(w.do(watch), 0, "cursor")}
	watch.Messages, watch.keep = 6, "*"
	events := Step{Call: "SessionService/Events", Request: object{"sessionId": listener.id}, Messages: 1}
	events.Request = object{"sessionId": listener.id, "cursor": w.field(w.do(events), 0, "cursor")}
	events.Messages, events.keep = 2, "*"
	w.call("AdminService/RevokeGrant", object{"sessionId": listener.id, "grantId": listener.acquire("main", "invoices/lost", nil), "reason": "test"})
	retryInLog := w.useLocks("2")
	reports, _ := w.createToken("reports", "315360000s")
	expired, _ := w.createToken("expired", "1s") // last, because creating a token may delete expired ones
	if _, err := w.space.call(Step{Call: "AuthService/GetPolicy", Token: "billing.token"}); err == nil {
		w.err = errors.New("a request that should leave a denial in the audit log was allowed")
	}

	time.Sleep(3 * time.Second) // The audit log and the history are written in the background.
	now := time.Now().UTC().Format(time.RFC3339Nano)
	state = []Step{call("AuthService/GetPolicy", nil, "*"), billing, reports, expired}
	local = []Step{
		retryInSnapshot, retryInLog, watch, events,
		call("AuthService/ListTokens", nil, "tokens"),
		call("LockService/ListLocks", nil, "locks"),
		call("LockService/ListLocks", object{"namespace": "tenant"}, "locks"),
		call("SessionService/ListSessions", nil, "sessions"),
		call("AdminService/ListFreezes", nil, "freezes"),
		call("HistoryService/GetHistory", object{"name": "invoices", "subtree": true, "endTime": now}, "intervals"),
		call("HistoryService/GetHistory", object{"name": "devices", "subtree": true, "endTime": now}, "intervals"),
		call("HistoryService/GetHistory", object{"name": "cached", "subtree": true, "endTime": now}, "intervals"),
		call("AuditService/ListAuditRecords", object{"category": "admin", "endTime": now}, "records"),
		call("AuditService/ListAuditRecords", object{"category": "locks", "endTime": now}, "records"),
		call("AuditService/ListAuditRecords", object{"category": "denials", "endTime": now}, "records"),
	}
	return state, slices.Concat(local, []Step{
		w.secondPage("LockService/ListLocks", object{}, "locks"),
		w.secondPage("SessionService/ListSessions", object{}, "sessions"),
		w.secondPage("AuthService/ListTokens", object{}, "tokens"),
		w.secondPage("BrowseService/ListNamespaces", object{}, "namespaces"),
		w.secondPage("BrowseService/ListChildren", object{}, "locks"),
		w.secondPage("BrowseService/SearchLocks", object{"query": "invoices"}, "locks"),
		w.secondPage("HistoryService/GetHistory", object{"name": "invoices", "subtree": true, "endTime": now}, "intervals"),
		w.secondPage("AuditService/ListAuditRecords", object{"category": "locks", "endTime": now}, "records"),
	})
}

// secondPage returns the step that continues a listing with a page token from the writing binary.
func (w *writer) secondPage(method string, request object, keep string) Step {
	request["pageSize"] = 1
	request["pageToken"] = w.field(w.call(method, request), "nextPageToken")
	return call(method, request, keep)
}
