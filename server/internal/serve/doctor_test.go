package serve

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/doctor"
	"github.com/holdfast-dev/holdfast/server/internal/config"
	"github.com/holdfast-dev/holdfast/server/internal/dev/memdir"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/snapshot"
	"github.com/holdfast-dev/holdfast/server/internal/replication/recovery"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
	"github.com/holdfast-dev/holdfast/server/internal/security/pki"
	"github.com/holdfast-dev/holdfast/server/internal/security/pki/pkitest"
)

// A mishap is what an operator or the environment does to a healthy cluster.
type mishap struct {
	name  string
	size  int         // default: 3
	setup func(*ward) // changes the settings before the nodes start
	cause func(*ward)
	// want lists findings. Their checks must have found no problem before cause, and must not pass after it.
	want []string
}

const sessionQuota = `{"policy":{"quotas":[{"namespace":"*","maxSessions":40}],
	"roles":[{"name":"m","subjects":["token:monitor"],"rules":[{"actions":["monitor"]}]}]}}`

func sharded(w *ward) {
	for _, n := range w.nodes {
		n.Sharding = config.Sharding{Name: "east", Clusters: []string{"east=https://" + w.nodes[0].ClientAddr}}
	}
}

var mishaps = []mishap{
	{name: "a voter is down", setup: sharded, cause: func(w *ward) { w.nodes[2].server.Kill() }, want: []string{
		"critical quorum: 2 of 3 voters are working", "warning members: voter n2 is unreachable",
		"unknown peers: ...: n2", "unknown lag: ...: n2", "unknown versions: ...: n2", "unknown clocks: ...: n2",
		"unknown disks: ...: n2", "unknown memory: ...: n2",
		"unknown forecasts: ...: n2", "unknown security: ...: n2", "unknown encryption: ...: n2", "unknown restart: ...: n2", "unknown backups: ...: n2",
	}},
	{name: "the quorum is lost", setup: func(w *ward) {
		sharded(w)
		key, err := os.ReadFile(w.nodes[0].EncryptionKey.Location)
		w.must(err)
		w.addNode(string(key)).Kind = datadir.Standby
	}, cause: func(w *ward) {
		w.call(wardToken, "AuthService/SetPolicy", sessionQuota)
		w.nodes[1].server.Kill()
		w.nodes[2].server.Kill()
		time.Sleep(10 * time.Second)
	}, want: []string{
		"critical quorum: the cluster cannot commit", "warning lag: standby n3 is up to", "unknown backups: no leader",
		"unknown sharding: cannot read the directory", "unknown tokens: the state of n0", "unknown quotas: the state of n0",
	}},
	{name: "a voter is reverted", cause: revertFollower, want: []string{"critical rollback: n1 found a rollback"}},
	{name: "the node with --bootstrap is recovered", cause: func(w *ward) {
		for _, n := range w.nodes {
			n.server.Kill()
		}
		w.restart(0, func(c *Config) {
			src, _, err := recovery.ReadDir(w.t.Context(), c.Dir, c.EncryptionKey, 0)
			w.must(err)
			_, err = recovery.Run(w.t.Context(), src, recovery.Options{Dir: c.Dir, Replace: true, Name: c.Name, Key: c.EncryptionKey, Grace: time.Minute})
			w.must(err)
		})
		if got := w.gauge(0, "holdfast_expected_voters"); got != 3 {
			w.t.Errorf("holdfast_expected_voters = %v, want 3", got)
		}
	}, want: []string{"critical quorum: the cluster has 1 of 3 expected voters", "warning recovery: the cluster was recovered"}},
	{name: "a term began while the clocks were fast", cause: func(w *ward) {
		begin := &lockcmd.BeginTerm{TokenFloor: uint64(time.Now().Add(time.Hour).UnixMicro())}
		for _, n := range w.nodes {
			if n.server.proposer.IsLeader() {
				w.must(n.server.submit(w.t.Context(), begin))
			}
		}
		w.settle()
		if got := w.gauge(0, "holdfast_token_lead_seconds"); got < 3500 {
			w.t.Errorf("holdfast_token_lead_seconds = %v, want almost an hour", got)
		}
	}, want: []string{"warning clocks: fencing tokens are 59m"}},
	{name: "a backup is restored on one node without --join", cause: func(w *ward) {
		file, err := os.Create(filepath.Join(memdir.New(w.t), "saved.hfb"))
		w.must(err)
		w.must(errors.Join(w.nodes[0].server.saveBackup(w.t.Context(), file, func(float64) {}), file.Close()))
		for _, n := range w.nodes {
			n.server.Kill()
		}
		w.restart(0, func(c *Config) {
			location, err := store.Parse(file.Name())
			w.must(err)
			repository, err := backup.Open(w.t.Context(), location, nil)
			w.must(err)
			state, err := repository.Load(w.t.Context(), backup.LoadOptions{Key: c.EncryptionKey})
			w.must(err)
			c.Dir, c.Bootstrap = memdir.New(w.t), false
			_, err = repository.Restore(w.t.Context(), state, recovery.Options{Dir: c.Dir, Name: c.Name, Key: c.EncryptionKey})
			w.must(err)
		})
	}, want: []string{"critical quorum: the cluster has 1 of 3 expected voters"}},
	{name: "two of five nodes are missing", cause: func(w *ward) { w.restart(2, func(c *Config) { c.BootstrapExpect = 5 }) },
		want: []string{"warning quorum: the cluster has 3 of 5 expected voters"}},
	{name: "a node gets the wrong zone, version and store", cause: func(w *ward) {
		w.restart(2, func(c *Config) { c.Zone, c.Version, c.Backup.URL = "z0", "next", "s3://other" })
	}, want: []string{
		"warning zones: the loss of zone z0", "warning versions: members run different versions",
		"warning backups: the backup store of n2 is s3://other, but that of the leader is s3://bucket",
	}},

	{name: "a certificate is renewed before its CA is trusted", cause: func(w *ward) {
		next := pkitest.NewCA(w.t)
		w.trust(w.nodes[2], w.ca, next)
		w.issue(w.nodes[2], next, pki.Request{})
		w.want("unknown peers: n2 has not loaded its new TLS files yet")
	}, want: []string{
		"critical peers: a new connection from n0 to n2 is not trusted: ...unknown authority",
		"critical peers: a new connection from n1 to n2 is not trusted", "critical peers: a new connection from n2 to n0, n1 is not trusted",
	}},
	{name: "one follower lacks the CA of the other", cause: func(w *ward) {
		next := pkitest.NewCA(w.t)
		w.trust(w.nodes[0], w.ca, next)
		w.trust(w.nodes[2], w.ca, next)
		w.issue(w.nodes[2], next, pki.Request{})
	}, want: []string{"critical peers: a new connection from n1 to n2 is not trusted", "critical peers: a new connection from n2 to n1 is not trusted"}},
	{name: "a certificate has a name that only its own node allows", setup: func(w *ward) {
		w.nodes[2].TLS.Peer.AllowedIdentities = append(w.nodes[2].TLS.NodeIdentities(), "spiffe://other/node")
	}, cause: func(w *ward) { w.issue(w.nodes[2], w.ca, pki.Request{SPIFFEID: "spiffe://other/node"}) },
		want: []string{"critical peers: a new connection from n0 to n2 is not trusted: ...not a node certificate"}},
	{name: "a firewall blocks new connections", cause: func(w *ward) { w.nodes[1].firewalled.Store(true) },
		want: []string{"critical peers: a new connection from n1 to n0, n2 fails"}},
	{name: "a certificate has the wrong host, and expires soon", cause: func(w *ward) {
		w.issue(w.nodes[1], w.ca, pki.Request{Hosts: []string{"elsewhere.example"}, Validity: time.Hour})
	}, want: []string{"warning security: the certificate of n1 is not valid for its advertised host", "critical security: the certificate of n1 expires"}},
	{name: "files are broken while the nodes run", cause: func(w *ward) {
		w.issue(w.nodes[1], w.ca, pki.Request{Validity: -time.Minute})
		w.must(os.Remove(filepath.Join(w.nodes[2].Dir, datadir.NodeFile)))
		other, _ := encryption.GenerateKey()
		w.must(os.WriteFile(w.nodes[2].EncryptionKey.Location, []byte(other), 0o600))
		w.must(os.Remove(w.nodes[1].Auth.AdminTokenFile))
	}, want: []string{
		"critical restart: n1 could not restart: ...expired", "warning security: the TLS files of n1 are invalid",
		"critical restart: n2 could not restart: ...node.json", "critical restart: n1 could not restart: ...token",
		"critical restart: n2 could not restart: key ... is missing from the key file", "warning encryption: only n2 is known to have key",
	}},
	{name: "files in the data directories are deleted to free space", cause: func(w *ward) {
		for _, n := range w.nodes {
			w.must(n.server.node.Snapshot(w.t.Context()))
		}
		w.want("ok restart")
		newest, _ := snapshot.Newest(w.nodes[0].Dir)
		w.must(os.Truncate(filepath.Join(newest, snapshot.StateFile), 0))
		w.must(os.RemoveAll(filepath.Join(w.nodes[1].Dir, datadir.SnapshotDir)))
		w.must(os.Remove(filepath.Join(w.nodes[2].Dir, datadir.KeysetFile)))
	}, want: []string{
		"critical restart: n0 could not restart: snapshot ...0 bytes long", "critical restart: n1 could not restart: snapshot ...no such file",
		"critical restart: n2 could not restart: ...keyset.json is missing",
	}},
	{name: "a data directory is moved", cause: func(w *ward) {
		w.must(os.Rename(w.nodes[1].Dir, filepath.Join(memdir.New(w.t), "moved")))
		w.want("!warning encryption: the key file of n1 is inside")
	}, want: []string{"critical restart: n1 could not restart: ...node.json"}},

	{name: "resources are scarce", setup: func(w *ward) {
		w.nodes[2].Audit = &config.Audit{Dir: memdir.New(w.t), MaxSizeMiB: 16, MaxAge: time.Hour}
	}, cause: func(w *ward) {
		w.nodes[1].diskUsed.Store(90 * gib)
		w.nodes[1].memoryUsed.Store(750)
		w.must(os.RemoveAll(w.nodes[2].Audit.Dir))
		w.call(wardToken, "AuthService/SetPolicy", sessionQuota)
		w.openSessions(2)
		w.want("ok quotas")
		w.call(wardToken, "AuthService/SetPolicy", strings.Replace(sessionQuota, "40", "2", 1))
		if got := w.gauge(0, "holdfast_quota_usage_ratio"); got != 1 {
			w.t.Errorf("holdfast_quota_usage_ratio = %v, want 1", got)
		}
	}, want: []string{
		"warning disks: the disk of n1 has 10240 MiB (10%) free", "critical disks: the audit disk of n2 is failing",
		"warning memory: n1 uses 75%", "warning quotas: namespace billing uses 2 of its quota of 2 sessions",
	}},
	{name: "resources leak", size: 1, cause: func(w *ward) {
		w.call(wardToken, "AuthService/SetPolicy", sessionQuota)
		w.want("note forecasts: there is not enough data yet")
		for range 15 {
			w.nodes[0].diskUsed.Add(gib)
			w.nodes[0].memoryUsed.Add(10)
			w.openSessions(1)
			time.Sleep(5 * time.Second)
		}
	}, want: []string{
		"warning forecasts: the disk of n0 runs out in 7 minutes", "warning forecasts: the memory of n0 runs out in 5 minutes",
		"warning forecasts: namespace billing reaches its quota of 40 sessions in 2 minutes",
	}},
	{name: "a principal overloads a follower", cause: func(w *ward) { w.overload(1) }, want: []string{
		"warning load: n0 has told clients to wait ...; the queueing delay is ...ms on n1; the load comes from token:crawler (7...%), token:billing (2...%)",
	}},
	{name: "a stored policy has a slip", size: 1, cause: func(w *ward) {
		stored := policy.Document{Audit: []policy.AuditRule{{Namespace: "default", Prefix: "tenants/*/payments"}}}
		w.must(w.nodes[0].server.submit(w.t.Context(), &lockcmd.SetPolicy{Policy: stored}))
	}, want: []string{`warning policy: audit[0].prefix: "tenants/*/payments" contains *`}},
	{name: "a token is not replaced", size: 1, cause: func(w *ward) { w.createToken("billing", "86400s") },
		want: []string{"warning tokens: API token ... of token:billing expires at 2027-01-02"}},

	{name: "followers cannot write to the store", cause: func(w *ward) {
		w.nodes[1].readOnly.Store(true)
		w.nodes[2].stuck.Store(true)
	}, want: []string{"warning backups: n1 cannot use the backup store ...permission denied", "warning backups: n2 cannot use the backup store ...no response"}},
	{name: "the store is emptied", cause: func(w *ward) { w.must(os.RemoveAll(w.bucket)) },
		want: []string{"warning backups: n0 does not find the newest backup"}},
	{name: "the newest backup is truncated", cause: func(w *ward) { w.must(os.Truncate(w.stored("base")[0], 0)) },
		want: []string{"warning backups: n0 cannot use the backup store ...base backup is truncated"}},
	{name: "the archived log is deleted", cause: func(w *ward) {
		w.openSessions(1)
		time.Sleep(10 * time.Second)
		for _, path := range w.stored("log") {
			w.must(os.Remove(path))
		}
	}, want: []string{"warning backups: n0 cannot use the backup store ...log entries from index"}},
	{name: "a node has no store, and another sees its own", cause: func(w *ward) {
		w.restart(1, func(c *Config) { c.Backup.URL = "" })
		w.settle()
		w.restart(2, func(c *Config) {
			c.OpenBucket = func(context.Context, *url.URL) (store.Store, error) { return store.Dir(memdir.New(w.t)), nil }
		})
	}, want: []string{"warning backups: n1 has no backup store", "warning backups: n2 does not find the newest backup"}},
	{name: "the store and the key are inside the data directory", size: 1, cause: func(w *ward) {
		w.restart(0, func(c *Config) {
			link := filepath.Join(memdir.New(w.t), "link")
			w.must(os.Symlink(c.Dir, link))
			w.must(os.Rename(c.EncryptionKey.Location, filepath.Join(c.Dir, "key")))
			w.must(os.Mkdir(filepath.Join(c.Dir, "backups"), 0o700))
			c.Backup.URL, c.EncryptionKey.Location = "file://"+link+"/backups", filepath.Join(c.Dir, "key")
		})
	}, want: []string{"critical backups: ... is inside its data directory", "warning encryption: the key file of n0 is inside its data directory"}},
	{name: "the store is beside the data directory", size: 1, cause: func(w *ward) {
		w.must(os.Mkdir(w.nodes[0].Dir+"-backups", 0o700))
		w.restart(0, func(c *Config) { c.Backup.URL = c.Dir + "-backups" })
	}, want: []string{"warning backups: ... is on the same file system as its data directory"}},
	{name: "there are no backups", size: 1, cause: func(w *ward) { w.restart(0, func(c *Config) { c.Backup.URL = "" }) },
		want: []string{"note backups: the cluster takes no scheduled backups"}},
	{name: "the sharding settings are lost", size: 1, setup: sharded, cause: func(w *ward) {
		w.want("ok sharding")
		w.restart(0, func(c *Config) { c.Sharding = config.Sharding{} })
	}, want: []string{"warning sharding"}},
}

// checkOf returns the severity and the check of a pattern.
func checkOf(pattern string) (severity, check string) {
	fields := strings.Fields(pattern)
	return fields[0], strings.TrimSuffix(fields[1], ":")
}

// HF-26.9, HF-26.10
func TestDoctor(t *testing.T) {
	for _, m := range mishaps {
		t.Run(m.name, func(t *testing.T) {
			InBubble(t, func(t *testing.T) {
				w := startWard(t, cmp.Or(m.size, 3), m.setup)
				w.want("!critical", "!warning", "!unknown")
				m.cause(w)
				w.settle()
				want := slices.Clone(m.want)
				for _, pattern := range m.want {
					_, check := checkOf(pattern)
					want = append(want, "!ok "+check)
				}
				w.want(want...)
			})
		})
	}
}

func TestEveryDoctorCheckHasAMishap(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		for _, check := range doctor.Checks() {
			if !slices.ContainsFunc(mishaps, func(m mishap) bool {
				return slices.ContainsFunc(m.want, func(pattern string) bool {
					severity, name := checkOf(pattern)
					return name == check && (severity == "critical" || severity == "warning")
				})
			}) {
				t.Errorf("no mishap makes the %s check fail", check)
			}
		}
	})
}

// HF-26.9: the steps of a CA rotation, in the right order, cause no finding. The probe of the store is no backup.
func TestDoctorPassesHealthyCluster(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		w := startWard(t, 3, nil)
		next := pkitest.NewCA(t)
		for _, n := range w.nodes {
			w.trust(n, w.ca, next)
		}
		w.settle()
		w.issue(w.nodes[2], next, pki.Request{})
		w.settle()
		for range 2 { // the second probe of the store finds the object of the first
			w.want("ok quorum", "ok members", "ok peers", "ok zones", "ok lag", "ok versions", "ok clocks", "ok disks", "ok memory", "ok load",
				"ok security", "ok tokens", "ok encryption", "ok restart", "ok backups", "!ok forecasts")
		}
	})
}

// HF-24.4, HF-26.9
func TestBackupIsRepeatedWhenItsKeyIsLost(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		w := startWard(t, 3, func(w *ward) {
			own, _ := encryption.GenerateKey()
			w.must(os.WriteFile(w.nodes[0].EncryptionKey.Location, []byte(own), 0o600))
		})
		w.want("warning encryption: only n0 is known to have key")
		w.nodes[0].server.Kill()
		w.settle()
		w.restart(0, func(c *Config) {
			c.Dir, c.Bootstrap, c.Join, c.EncryptionKey = memdir.New(t), false, []string{w.nodes[1].PeerAddr}, w.nodes[1].EncryptionKey
		})
		w.settle()
		w.want("warning backups: ...not encrypted with a key of this node")
		time.Sleep(time.Minute)
		w.want("!warning backups", "!unknown backups: no leader")
		if got := w.stored("base"); len(got) != 2 {
			t.Errorf("the base backups are %v, want two", got)
		}
	})
}

// HF-26.11
func TestDoctorFollowsTokenRotation(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		w := startWard(t, 1, nil)
		wantExpiry := func(want float64) {
			t.Helper()
			if got := w.gauge(0, "holdfast_api_token_expiry_timestamp_seconds"); got != want {
				t.Errorf("the metric is %v, want %v", got, want)
			}
		}
		wantExpiry(0)
		w.call(wardToken, "AuthService/SetPolicy", sessionQuota)
		monitor, first := w.createToken("monitor", "7776000s"), w.createToken("billing", "2s")
		w.settle()
		w.want("warning tokens: API token " + first.GetToken().GetId() + " of token:billing expired")
		wantExpiry(float64(first.GetToken().GetExpireTime().GetSeconds()))
		if got := w.diagnoseAs(monitor.GetSecret()); !got.has("warning tokens: an API token expired") || got.has("...billing") {
			t.Errorf("without the audit action: got %q, want the finding without the name", got)
		}

		second := w.createToken("billing", "3600s")
		w.createToken("billing", "8000000s")
		w.want("note tokens: API token "+second.GetToken().GetId()+" ... has a successor", "!warning")
		wantExpiry(float64(monitor.GetToken().GetExpireTime().GetSeconds()))
		w.call(wardToken, "AuthService/RevokeToken", `{"id":"`+second.GetToken().GetId()+`"}`)
		w.want("ok tokens")
	})
}
