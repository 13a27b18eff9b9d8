package formats

import (
	"errors"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

// The fixtures in this file have the records with which a cluster decides whether its data is current, and whom it trusts.

// reverted has a node that a client's session has shown to be reverted. It is in the grace period, and has a finding.
func (w *writer) reverted() []Step {
	const flags = " --dir data --grace-period 5m" + serverFlags
	awaitLeader := call("AuthService/GetPolicy", nil, "")
	restart := func(whileStopped func()) {
		w.stop("n1", syscall.SIGTERM)
		whileStopped()
		w.do(start("n1", flags))
		w.do(awaitLeader)
	}
	w.bootstrap("n1", flags)
	w.do(awaitLeader)
	w.run("cluster end-grace")
	w.openSession("default", "kept").acquire("main", "kept", nil)
	var earlier []byte
	restart(func() { earlier = w.saveFiles() })
	lost := w.openSession("default", "lost")
	restart(func() {
		w.remove("data")
		w.remove(adminTokenFile)
		w.restoreFiles(earlier)
	})
	if _, err := w.space.call(call("SessionService/RenewSession", object{"sessionId": lost.id}, "")); err == nil {
		w.err = errors.New("a session has survived the revert")
	}
	reported := call("ClusterService/GetStatus", nil, "").wanting(object{
		"graceCause": "GRACE_CAUSE_REVERT",
		"members":    []any{object{"health": object{"rollbacks": []any{object{"source": "client session"}}}}},
	})
	w.do(reported)
	w.run("backup save saved.hfb")
	w.stop("n1", syscall.SIGTERM)
	granted := call("LockService/Acquire", object{"name": "after", "ttl": "60s", "nonce": "fixture-implicit-after"}, "").
		wanting(object{"outcome": "OUTCOME_GRANTED"})
	return []Step{
		run("backup verify saved.hfb -o json", "*"), start("", flags), awaitLeader,
		reported, call("LockService/ListLocks", nil, "locks"),
		run("cluster end-grace", ""), granted, run("cluster clear-rollback", ""), {Stop: true},
	}
}

// outlived has a store that a rehearsal has shared with its cluster. Only a marker lets the cluster start again.
func (w *writer) outlived() []Step {
	const flags = serverFlags + storeFlags + " --backup-retention 168h" // retention adds the ages of the backups
	w.bootstrap("n1", " --dir data"+flags)
	w.call("AuthService/GetPolicy", nil)
	w.openSession("default", "kept").acquire("main", "kept", nil)
	w.run("backup save store")
	w.run("backup restore store --dir rehearsal --name n2 --grace 0s")
	w.do(start("n2", "--dir rehearsal"+flags))
	w.awaitFile("n1", "store/*/epoch-0/outlived-*")
	w.awaitFile("n1", "store/*/epoch-0/ages/*")
	w.stop("n2", syscall.SIGTERM)
	w.remove("rehearsal")
	w.stop("n1", syscall.SIGTERM)
	serve := []Step{start("", "--dir data"+flags), call("LockService/ListLocks", nil, "locks"), {Stop: true}}
	return slices.Concat([]Step{run("backup list store -o json", "*")}, serve, serve)
}

// revoked has a node that has removed a member, and with it revoked that member's certificate.
func (w *writer) revoked() []Step {
	const (
		flags  = " --dir data --tls-dir n1 --admin-token-file " + adminTokenFile
		client = " --endpoints ${n1.tls} --cacert n1/ca.crt --timeout 40s"
	)
	w.run("cert ca --ca-dir ca")
	w.run("cert node n1 --ca-dir ca")
	w.run("cert node n2 --ca-dir ca")
	w.remove("ca")
	w.bootstrap("n1", flags)
	w.do(start("n2", "--name n2 --dir removed --tls-dir n2 --join ${n1.peer} --admin-token-file "+adminTokenFile))
	w.awaitFile("n2", "removed/node-keys.json")
	time.Sleep(3 * time.Second) // The leader records the new key in the background.
	w.run("cluster remove n2 --yes" + client)
	w.stop("n2", syscall.SIGKILL)
	w.remove("removed")
	w.remove("n2")
	w.stop("n1", syscall.SIGTERM)
	return []Step{
		start("", flags), run("policy get"+client, ""), // waits for a leader
		run("cluster status -o json"+client, "").wanting(object{"members": []any{object{"name": "n1"}}}),
		run("cluster readmit n2"+client, ""), {Stop: true},
	}
}

func (w *writer) saveFiles() (archive []byte) {
	if w.err == nil {
		archive, w.err = pack(w.space.dir)
	}
	return archive
}

func (w *writer) restoreFiles(archive []byte) {
	if w.err == nil {
		w.err = unpack(archive, w.space.dir)
	}
}

// awaitFile waits until a node has written a file that matches pattern.
func (w *writer) awaitFile(node, pattern string) {
	if w.err != nil {
		return
	}
	w.err = w.space.eventually(node, func() error {
		if found, _ := filepath.Glob(filepath.Join(w.space.dir, pattern)); len(found) == 0 {
			return errors.New("no file matches " + pattern)
		}
		return nil
	})
}
