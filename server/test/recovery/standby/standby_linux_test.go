package standby

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	api "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption/encryptiontest"
)

// HF-25.1, HF-25.2, HF-25.3, HF-25.4, HF-25.6
func TestRegionIsLost(t *testing.T) {
	b := startPrimary(t, 3, 3)
	b.check(b.StartStandbys(b.ctx))
	client, standby := b.client(), b.Standby.Nodes[0]
	onStandby := "--endpoints=" + standby.ClientURL
	replicated, err := client.Lock("confidential-merger").Acquire(b.ctx)
	b.check(err)
	b.awaitReplication(b.Standby.Nodes...)
	if lag := b.lag(standby); lag < roundTrip {
		t.Errorf("lag is %v, want at least the round-trip time", lag)
	}
	b.succeeds("standby dr3 is at most", "cluster", "status")
	b.succeeds("confidential-merger", "ls", onStandby)
	b.fails("the primary is still running", "standby", "promote")

	// The primary keeps granting locks that the standbys never see.
	b.Link.Cut()
	unreplicated, err := client.Lock("unreplicated").Acquire(b.ctx)
	b.check(err)
	cut := time.Now()
	b.awaitPrimaryLost()
	b.fails("has a quorum", "standby", "promote") // only the CLI can still reach the primary
	kill(b.Primary.Nodes...)
	b.succeeds("confidential-merger", "ls", "--stale", onStandby)
	if elapsed, lag := time.Since(cut), b.lag(standby); lag < elapsed {
		t.Errorf("lag is %v, but the link was cut %v ago", lag, elapsed)
	}
	b.succeeds("would promote dr", "standby", "promote", "--dry-run", "--grace=10m")
	b.succeeds("voters: 3, healthy", "standby", "promote", "--grace=2s")
	b.succeeds("already promoted", "standby", "promote")
	b.awaitOneCluster()

	b.eventually("the client learns of its loss", func() bool { return replicated.Err() != nil && unreplicated.Err() != nil })
	next, err := client.Lock("unreplicated").Acquire(b.ctx)
	b.check(err)
	if next.Token() <= unreplicated.Token() {
		t.Errorf("token %d does not exceed the lost token %d", next.Token(), unreplicated.Token())
	}
	b.wantBlocked("confidential-merger")
	b.succeeds("standby dr", "audit", "list", "--action=cluster.recover", "--output=json", onStandby)
	for _, n := range b.Standby.Nodes {
		if files := encryptiontest.FilesContaining(t, n.Dir, "confidential-merger"); len(files) > 0 {
			t.Errorf("plaintext in %q", files)
		}
		if !exists(n.Dir, "replaced-for-*", "raft.db") || !exists(b.dir, n.Name+".audit", "replaced-for-*", "*.jsonl") {
			t.Errorf("%s has not kept its old log and audit files", n.Name)
		}
	}

	b.Link.Heal()
	b.start(b.Primary.Nodes...)
	b.wantPrimaryFenced()
	b.check(next.Release(b.ctx))
}

func (b *testbed) wantBlocked(name string) {
	b.t.Helper()
	client := b.client()
	_, err := client.Lock("after-grace").Acquire(b.ctx)
	b.check(err)
	if _, granted, err := client.Lock(name).TryAcquire(b.ctx); !errors.Is(err, holdfast.ErrSuspended) {
		b.t.Errorf("%s: granted = %t, error %v; want it to stay blocked", name, granted, err)
	}
}

func (b *testbed) wantPrimaryFenced() {
	b.t.Helper()
	for _, n := range b.Primary.Nodes {
		b.eventually(n.Name+" stops", func() bool { return n.PID() == 0 && exists(n.Dir, "SUPERSEDED") })
	}
}

// HF-25.5
func TestPromotionIsKilled(t *testing.T) {
	b := startPrimary(t, 1, 3)
	b.check(b.StartStandbys(b.ctx))
	b.succeeds("", "acquire", "held", "--ttl=10m")
	b.awaitReplication(b.Standby.Nodes...)
	kill(b.Primary.Nodes...)
	b.awaitPrimaryLost()

	// A recovery commits only once the clock has passed its epoch, which leaves time to kill it.
	epoch := int(time.Since(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)).Seconds()) + 4
	first := b.background("standby", "promote", fmt.Sprint("--epoch=", epoch))
	winner := b.awaitFile(".install-writing")
	winner.Kill()
	b.fails("may have been promoted", "standby", "promote", "--force")
	b.start(winner)
	if out, err := first(); err == nil || !strings.Contains(out, "was not promoted") {
		t.Fatalf("got %v, want a report of the abandoned promotion", err)
	}

	second := b.background("standby", "promote", "--grace=0s")
	b.awaitFile("replaced-for-*")
	kill(b.Standby.Nodes...)
	b.start(b.Standby.Nodes...)
	_, err := second()
	b.check(err)
	b.awaitOneCluster()
	b.wantBlocked("held")
}

func TestConcurrentPromotionsUseLongestLog(t *testing.T) {
	b := startPrimary(t, 1, 3)
	b.check(b.StartStandbys(b.ctx))
	b.awaitReplication(b.Standby.Nodes...)
	behind, absent, ahead := b.Standby.Nodes[0], b.Standby.Nodes[1], b.Standby.Nodes[2]
	kill(behind, absent)
	b.succeeds("", "acquire", "recent", "--ttl=10m")
	b.awaitReplication(ahead)
	kill(b.Primary.Nodes[0], ahead) // after its restart, the standby has the entry but cannot apply it
	b.start(behind)
	b.awaitPrimaryLost()
	b.fails("only 1 of 3 standbys respond", "standby", "promote")
	b.start(ahead)
	b.awaitPrimaryLost()

	var commands []func() (string, error)
	for _, url := range slices.Repeat([]string{behind.ClientURL, ahead.ClientURL}, 2) {
		commands = append(commands, b.background("standby", "promote", "--grace=0s", "--endpoints", url))
	}
	var output strings.Builder
	for _, wait := range commands {
		out, _ := wait() // all but one are refused or find nothing to do
		output.WriteString(out)
	}
	if all := output.String(); strings.Count(all, "promoting dr") != 1 || !strings.Contains(all, "promoting dr3") {
		t.Error("want exactly one promotion, of dr3")
	}
	b.start(absent)
	b.awaitOneCluster()
	b.wantBlocked("recent")
}

// HF-25.7, HF-25.8
func TestForcedPromotionFromSnapshot(t *testing.T) {
	const locks, metadataBytes = 1000, 1000
	b := startPrimary(t, 1, 1, "--snapshot-bytes=200000", "--trailing=8")
	client := b.client()
	var wg sync.WaitGroup
	for i := range locks {
		wg.Go(func() {
			h, err := client.Lock(fmt.Sprint("bulk/", i)).Acquire(b.ctx, holdfast.WithMetadata(strings.Repeat("x", metadataBytes)))
			if err != nil {
				t.Error(err)
			}
			t.Cleanup(func() { runtime.KeepAlive(h) })
		})
		if i%25 == 24 {
			wg.Wait()
		}
	}
	auth := api.NewAuthServiceClient(rpcclient.New(b.Primary.AdminClient(), b.Primary.Nodes[0].ClientURL))
	token, err := auth.CreateToken(b.ctx, &v1.CreateTokenRequest{Name: "app"})
	b.check(err)
	tokenFile := filepath.Join(b.dir, "app.token")
	b.check(os.WriteFile(tokenFile, []byte(token.GetSecret()), 0o600))
	b.check(b.StartStandbys(b.ctx))
	log, err := os.ReadFile(b.Primary.Nodes[0].LogFile)
	b.check(err)
	if sent := b.Link.Bytes(); sent > locks*metadataBytes/2 {
		t.Errorf("sent %d bytes, want less than half of the metadata", sent)
	}
	if !strings.Contains(string(log), "log not found") {
		t.Error("the leader still had its whole log, so it sent no snapshot")
	}

	asApp := []string{"standby", "promote", "--force", "--auth-token-file", tokenFile}
	b.fails("not allowed", asApp...)
	b.Link.Cut()
	b.fails("use the admin token", asApp...)
	b.Link.Heal()
	b.awaitReplication(b.Standby.Nodes...)

	b.succeeds("voters: 1, healthy", "standby", "promote", "--force", "--grace=0s")
	b.wantPrimaryFenced()
	b.wantBlocked("bulk/0")
	b.succeeds("token:app", "auth", "whoami", "--auth-token-file", tokenFile)
}
