package formats

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// fixtures lists what Record writes. Each function creates the files, and returns the steps that open them.
var fixtures = []struct {
	name  string
	write func(*writer) []Step
}{
	{"plain-stopped", func(w *writer) []Step { return w.dataDirectory("", syscall.SIGTERM) }},
	{"plain-killed", func(w *writer) []Step { return w.dataDirectory("", syscall.SIGKILL) }},
	{"encrypted-stopped", func(w *writer) []Step { return w.dataDirectory(w.keyFile(), syscall.SIGTERM) }},
	{"encrypted-killed", func(w *writer) []Step { return w.dataDirectory(w.keyFile(), syscall.SIGKILL) }},
	{"plain-backups", func(w *writer) []Step { return w.backups("") }},
	{"encrypted-backups", func(w *writer) []Step { return w.backups(w.keyFile()) }},
	{"log-only-stopped", func(w *writer) []Step { return w.logOnly("", syscall.SIGTERM) }},
	{"log-only-encrypted-killed", func(w *writer) []Step { return w.logOnly(w.keyFile(), syscall.SIGKILL) }},
	{"three-nodes", (*writer).threeNodes},
	{"sharded", (*writer).sharded},
	{"reverted", (*writer).reverted},
	{"outlived", (*writer).outlived},
	{"revoked", (*writer).revoked},
}

const (
	// serverFlags turns on authentication, and with it the audit log, without certificates that would expire.
	serverFlags = " --auth-enabled --insecure --admin-token-file " + adminTokenFile + " --audit-max-age 36500d --history-max-age 90d"
	adminToken  = "test-only-admin-token-0000000000000000\n"
	storeFlags  = " --backup-url store --backup-archive-interval 100ms --backup-retention 0s"
)

// keyFile writes a key file with two keys, and returns the flag that uses it.
func (w *writer) keyFile() string {
	w.run("encryption keygen test-only.key")
	w.run("encryption keygen --add test-only.key")
	return " --encryption-key test-only.key"
}

func (w *writer) bootstrap(node, flags string) {
	w.writeFile(adminTokenFile, adminToken)
	if strings.Contains(flags, storeFlags) && w.err == nil {
		w.err = os.Mkdir(filepath.Join(w.space.dir, "store"), 0o700)
	}
	w.do(start(node, "--bootstrap --name "+node+flags))
}

// dataDirectory has a node with its history, audit log and backup store, and tokens and cursors that it has issued.
func (w *writer) dataDirectory(keyFlag string, signal syscall.Signal) []Step {
	flags := " --dir data" + serverFlags + storeFlags + keyFlag
	w.bootstrap("n1", flags)
	state, local := w.useEverything("backup save store")
	w.writeFile("checkpoints.jsonl", w.field(w.run("audit checkpoint")))
	w.stop("n1", signal)
	verifyAudit := run("audit verify data/audit --public-key data/audit.pub --checkpoints checkpoints.jsonl", "")
	return slices.Concat([]Step{verifyAudit, start("", flags)}, state, local, []Step{
		// What the opening binary appends must fit to what it has found.
		run("backup save store", ""), {Stop: true}, verifyAudit, run("backup verify store"+keyFlag, ""),
		start("", flags), call("LockService/ListLocks", object{"prefix": "invoices"}, "locks"), {Stop: true},
	})
}

// logOnly has a node that has never taken a snapshot.
func (w *writer) logOnly(keyFlag string, signal syscall.Signal) []Step {
	flags := " --dir data" + serverFlags + keyFlag
	w.bootstrap("n1", flags)
	state, local := w.useEverything("cluster status")
	w.stop("n1", signal)
	return slices.Concat([]Step{start("", flags)}, state, local, []Step{{Stop: true}, run("audit verify data/audit", "")})
}

// threeNodes has a cluster in which only n1 has a snapshot, and n3 was killed long before the others.
func (w *writer) threeNodes() []Step {
	w.writeFile(adminTokenFile, adminToken)
	var starts, caughtUp, stops []Step
	for _, node := range []string{"n1", "n2", "n3"} {
		// The members' stored addresses must not be those of another test, so they have their own host.
		flags := "--name " + node + " --dir " + node + serverFlags + " --bootstrap-expect 3"
		w.do(start(node, flags+" --peer-listen ${"+node+".elsewhere} --join ${n1.elsewhere},${n2.elsewhere},${n3.elsewhere}"))
		starts = append(starts, start(node, flags+" --join ${n1.peer},${n2.peer},${n3.peer}"))
		caughtUp = append(caughtUp, call("LockService/ListLocks", object{"stale": true}, "locks").on(node))
		stops = append(stops, Step{Node: node, Stop: true})
	}
	w.call("AuthService/GetPolicy", nil)
	w.do(call("AuthService/GetPolicy", nil, "").on("n3"))
	w.run("cluster transfer n1")
	w.stop("n3", syscall.SIGKILL)
	state, local := w.useEverything("backup save saved.hfb")
	w.stop("n2", syscall.SIGKILL)
	w.stop("n1", syscall.SIGKILL)
	return slices.Concat(starts, state, local, caughtUp, stops, []Step{run("audit verify n1/audit n2/audit n3/audit", "")})
}

// backups has a store with an archive and the marker of a restore, a backup file, and the directory
// that the restore has written.
func (w *writer) backups(keyFlag string) []Step {
	w.bootstrap("n1", " --dir data"+serverFlags+storeFlags+keyFlag)
	state, _ := w.useEverything("backup save saved.hfb")
	w.stop("n1", syscall.SIGTERM)
	w.remove("data")
	w.run("backup restore store --dir restored --name n1 --grace 0s" + keyFlag)
	steps := []Step{
		run("backup list store -o json", "*"),
		run("backup verify saved.hfb -o json"+keyFlag, "*"),
		run("backup verify store -o json"+keyFlag, "*"),
		run("backup verify store --rehearse"+keyFlag, ""),
		run("backup restore store --dir data --name n1 --grace 0s"+keyFlag, ""),
	}
	for _, dir := range []string{"restored", "data"} {
		steps = slices.Concat(steps, []Step{start("", "--dir "+dir+serverFlags+keyFlag)}, state,
			[]Step{call("LockService/ListLocks", object{"prefix": "invoices/open"}, "locks"), {Stop: true}})
	}
	return steps
}

// sharded has a directory cluster and a member, to which a namespace has moved with its export.
func (w *writer) sharded() []Step {
	const shared = serverFlags + " --sharding-token-file " + adminTokenFile
	const east = " --dir east --sharding-name east --sharding-clusters east=${n1},west=${n2}" + shared
	const west = " --dir west --sharding-name west --sharding-directory ${n1}" + shared
	ready := call("NamespaceService/GetDirectory", nil, "").wanting(object{"clusters": []any{object{"ready": true}, object{"ready": true}}})
	w.bootstrap("n1", east)
	w.bootstrap("n2", west)
	w.do(ready)
	w.writeFile("policy.yaml", policyYAML)
	w.run("policy apply --local --yes -f policy.yaml")
	w.remove("policy.yaml")
	billing, _ := w.createToken("billing", "315360000s")
	tenant := w.openSession("tenant", "t")
	tenant.execute("release", object{"grantId": tenant.acquire("cron", "reports/daily", object{"minHold": "3000s"})})
	tenant.execute("release", object{"grantId": tenant.acquire("cron", "devices", object{"permits": 3, "numbered": true, "slots": []any{2}, "minHold": "3000s"})})
	w.call("AdminService/Freeze", object{"namespace": "tenant", "prefix": "frozen", "reason": "migration"})
	w.run("namespace move tenant --to west")
	w.do(call("LockService/Acquire", object{"namespace": "tenant", "name": "moved", "ttl": "3600s", "nonce": "fixture-implicit-moved"}, "").on("n2"))
	w.do(billing.on("n2"))
	time.Sleep(time.Second) // The directory sends its copy to the member in the background.
	w.stop("n1", syscall.SIGTERM)
	w.stop("n2", syscall.SIGTERM)
	freezes := call("AdminService/ListFreezes", object{"namespace": "tenant"}, "freezes")
	return []Step{
		start("n1", east), start("n2", west), ready,
		call("NamespaceService/GetDirectory", nil, "namespaces"),
		call("LockService/ListLocks", object{"namespace": "tenant"}, "locks").on("n2"),
		call("AuthService/GetPolicy", nil, "policy").on("n2"), freezes.on("n2"), billing.on("n2"),
		// Without the member, the directory cluster imports its stored export.
		{Node: "n2", Stop: true}, run("namespace forget-cluster west --grace 0s --yes", ""),
		freezes, call("AuthService/GetPolicy", nil, "policy"), {Stop: true},
	}
}
