package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
)

// routineStep is a step of a routine procedure as a tired operator takes it: twice, out of order or on the wrong node.
type routineStep struct {
	script string // runs in the cluster's directory; see shellPrelude
	want   string // pattern for its output, which ends with "exit CODE"
	await  bool   // repeat the script, which must only read, until it matches
	kill   int    // first kill this node, counting from 1; the supervisor restarts it
}

// shellPrelude lets scripts read like the guides. Node n1 has its data in n1, its log in n1.log, and its certificate in tls/n1.
const shellPrelude = `trap 'echo "exit $?"' EXIT; set -e
holdfast() { "$HOLDFAST_BIN" "$@"; }
voters() { holdfast cluster status "$@" | grep -cE ' (leader|follower) +yes'; }
`

var threeVoters = routineStep{script: `for e in $N1 $N2 $N3; do voters --endpoints $e; done`, want: `^3\n3\n3\nexit 0`, await: true}

var routines = []struct {
	procedure string
	steps     []routineStep
}{
	{"remove a node", []routineStep{
		{script: `holdfast cluster remove n3`, want: `(?s)tolerate 0 further failures.*add --yes.*exit 64`},
		{script: `holdfast cluster status | grep -o '^n3-[^ ]*' > old-id; holdfast cluster remove n3 --yes`, want: `exit 0`},
		{script: `grep 'rejoining as a new member' n3.log`, want: `exit 0`, await: true},
		{script: `holdfast cluster remove $(cat old-id) --yes`, want: `(?s)is not a member.*exit 64`},
		{script: `holdfast cluster readmit n3`, want: `(?s)valid again.*exit 0`},
		threeVoters,
	}},
	{"start a node", []routineStep{
		{script: `holdfast server --dir n2 --join 127.0.0.1:1 --client-port ${N2##*:}`, want: `(?s)is this node running already.*exit 1`},
	}},
	{"rotate the encryption key", []routineStep{
		{script: `holdfast encryption keygen encryption.key`, want: `(?s)already exists.*exit 64`},
		{script: `holdfast encryption keygen --add admin.token`, want: `exit 1`},
		{script: `holdfast encryption keygen --add encryption.key; holdfast encryption keygen --add encryption.key`, want: `exit 0`},
		// The old key is removed before the rotation, and a node restarts without it.
		{script: `cp encryption.key all.key; head -2 all.key > encryption.key; holdfast encryption status`, want: `(?s)cannot restart.*exit 1`},
		{kill: 2, script: `grep 'wrong encryption key' n2.log`, want: `exit 0`, await: true},
		{script: `holdfast encryption rotate`, want: `(?s)do not destroy any key.*exit 1`},
		{script: `cat all.key > encryption.key`, want: `exit 0`},
		threeVoters,
		{script: `holdfast encryption rotate; holdfast encryption rotate`, want: `(?s)is unused.*exit 0`},
	}},
	{"rotate the CA", []routineStep{
		{script: `holdfast cert ca --ca-dir new-ca; holdfast cert ca --ca-dir new-ca`, want: `(?s)already contains a CA.*exit 1`},
		{script: `cat ca/ca.crt new-ca/ca.crt > ca.pem`, want: `exit 0`},
		// The old CA is removed first.
		{script: `cp new-ca/ca.crt tls/n1/ca.crt`, want: `exit 0`},
		{script: `grep 'keeping the previous certificate' n1.log`, want: `exit 0`, await: true},
		// All steps are taken on one node before the next, and the renewal twice.
		{script: `holdfast cert renew tls/n1 --ca-dir new-ca --old-ca ca/ca.crt`, want: `exit 0`},
		{script: `holdfast cert renew tls/n1 --ca-dir new-ca --old-ca ca/ca.crt`, want: `exit 1`},
		{script: `holdfast cert renew tls/n1 --ca-dir ca`, want: `exit 1`},
		{script: `holdfast cluster doctor --endpoints $N2`, want: `(?s)is not trusted.*exit 1`, await: true},
		{script: `holdfast renew $(cat grant) --endpoints $N2,$N3`, want: `exit 0`},
		{script: `for n in n2 n3; do holdfast cert renew tls/$n --ca-dir new-ca --old-ca ca/ca.crt; cp new-ca/ca.crt tls/$n; done`, want: `exit 0`},
		threeVoters,
	}},
	{"replace the admin token", []routineStep{
		{script: `holdfast auth generate-admin-token admin.token`, want: `(?s)already exists.*exit 1`},
		{script: `holdfast auth generate-admin-token new; mv new admin.token; mv new admin.token`, want: `exit 1`},
		threeVoters,
	}},
	{"change the policy", []routineStep{
		{script: `holdfast role set web --subject token:web --rule lock:default`, want: `exit 0`},
		{script: `echo 'quotas: [{namespace: a, rate: 5}]' > other.yaml; holdfast policy apply -f other.yaml`, want: `(?s)role web.*exit 64`},
		{script: `holdfast policy apply -f other.yaml --yes; holdfast policy apply -f other.yaml; holdfast cluster transfer`, want: `exit 0`},
		{kill: 3, script: `holdfast policy rollback --yes; holdfast policy rollback --yes`, want: `(?s)applied.*already been rolled back.*exit 1`},
		{script: `holdfast role get web`, want: `exit 0`},
		threeVoters,
	}},
}

// rehearseRoutine takes the steps on a secured cluster whose nodes a supervisor restarts. Each is refused or
// harmless: after every procedure, a lock from before still has its holder and excludes others.
func (d *drill) rehearseRoutine(ctx context.Context, r *round) (err error) {
	setup := devcluster.Config{Binary: r.config.Binary, Dir: r.testbed.dir, Nodes: drillNodes}
	if err := r.setUpSecurity(&setup); err != nil {
		return err
	}
	setup.ServerArgs = append(setup.ServerArgs, "--autopilot-stabilization=200ms")
	setup.NodeArgs = func(i int) []string { return []string{fmt.Sprint("--rejoin=", i > 0)} } // n1 has no --join
	if r.cluster, err = devcluster.New(setup); err != nil {
		return err
	}
	start, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	if err := r.cluster.Start(start); err != nil {
		return err
	}
	stopRestarting := restartAlways(ctx, r.cluster.Nodes)
	defer stopRestarting()
	binary, err := filepath.Abs(r.config.Binary)
	if err != nil {
		return err
	}
	endpoints := r.cluster.Endpoints()
	shell := operatorShell{cluster: r.cluster, dir: r.testbed.dir, env: append(os.Environ(),
		"HOLDFAST_BIN="+binary, "HOLDFAST_ENDPOINTS="+strings.Join(endpoints, ","), "N1="+endpoints[0], "N2="+endpoints[1], "N3="+endpoints[2],
		caFileEnv+"=ca.pem", tokenEnv+"=", "HOLDFAST_AUTH_TOKEN_FILE=admin.token")}
	if err := shell.take(ctx, routineStep{script: `holdfast acquire held --ttl 1h | grep -o 'grant=[^ ]*' | cut -d= -f2 > grant`, want: `exit 0`}); err != nil {
		return err
	}
	stillHeld := routineStep{script: `holdfast renew $(cat grant); holdfast acquire held`, want: `(?s)^renewed.*exit 75`}
	count := 0
	for _, p := range routines {
		for _, step := range append(p.steps, stillHeld) {
			if err := shell.take(ctx, step); err != nil {
				return fmt.Errorf("%s: %w", p.procedure, err)
			}
		}
		count += len(p.steps)
	}
	d.notef("routine procedures: %d steps of %d procedures, with slips and a supervisor, lost no lock", count, len(routines))
	return nil
}

// restartAlways starts each node that has exited, whatever its status, until the returned function is called.
func restartAlways(ctx context.Context, nodes []*devcluster.Node) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(200 * time.Millisecond):
			}
			for _, n := range nodes {
				_ = n.Start() // a node that stays down fails a later step
			}
		}
	})
	return func() { cancel(); wg.Wait() }
}

// operatorShell runs the scripts of routine steps.
type operatorShell struct {
	cluster *devcluster.Cluster
	dir     string
	env     []string
}

func (s operatorShell) take(ctx context.Context, step routineStep) error {
	if step.kill > 0 {
		s.cluster.Nodes[step.kill-1].Kill()
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	want, matched := regexp.MustCompile(step.want+`\n$`), false
	var out []byte
	waitFor(recoveryTimeout, func() bool {
		cmd := exec.CommandContext(ctx, "sh", "-c", shellPrelude+step.script)
		cmd.Dir, cmd.Env, cmd.WaitDelay = s.dir, s.env, time.Second
		out, _ = cmd.CombinedOutput() // the output has the exit code
		matched = want.Match(out)
		return matched || !step.await || ctx.Err() != nil
	})
	if !matched {
		return errors.Join(fmt.Errorf("%s\nprinted this, which does not match %s:\n%s", step.script, step.want, out), ctx.Err())
	}
	return nil
}
