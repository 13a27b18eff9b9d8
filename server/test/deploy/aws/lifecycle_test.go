package aws

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// lifecycle follows docs/guides/aws.md. Each step continues with the cluster of the previous one.
type lifecycle struct {
	*fleet
	token uint64 // the highest fencing token so far
}

func TestClusterLifecycle(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Fatal("this test requires root for containers and loop devices")
	}
	l := &lifecycle{fleet: newFleet(newModule(t))}
	for _, step := range []struct {
		name string
		run  func()
	}{
		{"first boot", l.firstBoot},
		{"alarms have metrics", l.alarmsHaveMetrics},
		{"renew a certificate", l.renewCertificate},
		{"rotate the secrets", l.rotateSecrets},
		{"reboot", l.reboot},
		{"replace a hung node", l.replaceHungNode},
		{"grow to five nodes", func() { l.resize(5) }},
		{"shrink to three nodes", func() { l.resize(3) }},
		{"rolling replacement", l.rollingReplacement},
		{"lose all instances", l.loseAllInstances},
		{"lose all volumes", l.loseAllVolumes},
	} {
		start := time.Now()
		step.run()
		token, err := strconv.ParseUint(l.holdfast("lock probe -- printenv HOLDFAST_TOKEN 2> lock.log || cat lock.log"), 10, 64)
		if err != nil || token <= l.token {
			t.Fatalf("%s: got token %d (%v), want more than %d", step.name, token, err, l.token)
		}
		l.token = token
		t.Logf("%s: %s", step.name, time.Since(start).Round(time.Second))
	}

	if _, ok := l.nodeActions.Load("s3:PutObject"); !ok {
		t.Error("the proxy recorded no upload from a node")
	}
	for action := range l.nodeActions.Range {
		wantText(t, l.attribute("aws_iam_role_policy.node", "policy"), fmt.Sprintf("%q", action))
	}
	wantText(t, l.run(`grep -c -F -e "$(cat admin.token)" -e 'PRIVATE KEY' -H terraform.tfstate || true`), "tfstate:0")
	// The applies skip the refresh, in which such a resource would read the stored value.
	for _, r := range l.resources {
		if r.Type == "aws_secretsmanager_secret_version" {
			t.Errorf("%s puts a secret in the state", r.Address)
		}
	}
}

// holdfast runs the CLI outside the instances, with the operator's copies of the credentials.
func (l *lifecycle) holdfast(arguments string) string {
	l.t.Helper()
	return l.run(fmt.Sprintf("holdfast --endpoints https://%s:7480 --cacert holdfast-ca/ca.crt --auth-token-file admin.token --timeout 1m %s",
		l.instances["n1"].address, arguments))
}

func (l *lifecycle) putSecret(name, files string) {
	l.run(fmt.Sprintf("cat %s | aws secretsmanager put-secret-value --secret-id holdfast/%s --secret-string file:///dev/stdin", files, name))
}

func (l *lifecycle) wantLockKept() {
	l.t.Helper()
	l.waitUntilReady()
	wantText(l.t, l.holdfast("ls"), "long-held")
}

func (l *lifecycle) firstBoot() {
	l.apply("")
	l.allowPlainHTTP()
	l.reconcile()
	l.instances["n1"].waitForLog("has its value been stored?")
	l.run("holdfast cert ca; holdfast auth generate-admin-token admin.token")
	l.putSecret("ca", "holdfast-ca/ca.key holdfast-ca/ca.crt")
	l.putSecret("admin-token", "admin.token")
	l.waitUntilReady()
	l.holdfast("cluster end-grace")
	l.holdfast("acquire long-held --ttl 1h")
	n1 := l.instances["n1"]
	wantText(l.t, n1.shell("source /opt/holdfast/env; holdfast cluster status -o json"), region+"c")
	for _, host := range []string{"holdfast.internal", "n1.holdfast.internal"} {
		l.run(fmt.Sprintf("curl -sSf --cacert holdfast-ca/ca.crt --resolve %[1]s:7482:%[2]s https://%[1]s:7482/healthz", host, n1.address))
	}
	// Every pattern in the CloudWatch agent's configuration matches a file.
	wantText(l.t, n1.shell(`ls $(grep -oP '"file_path":"\K[^"]+' /opt/holdfast/agent.json)`), "/audit/admin-")
}

func (l *lifecycle) alarmsHaveMetrics() {
	for _, i := range l.instances {
		i.shell("systemctl is-active holdfast-task@monitor.timer; systemctl start holdfast-task@monitor")
	}
	metrics := l.run("aws cloudwatch list-metrics --namespace Holdfast --dimensions Name=Cluster,Value=holdfast")
	for _, r := range l.resources {
		if r.Values["namespace"] == "Holdfast" {
			wantText(l.t, metrics, fmt.Sprintf("%q", r.Values["metric_name"]))
		}
	}
}

const refreshCredentials = "bash /opt/holdfast/credentials.sh"

func (l *lifecycle) renewCertificate() {
	n1 := l.instances["n1"]
	l.run(fmt.Sprintf(`holdfast cert node n1 --host %s --valid-for 29d --out %s/root/expiring`, n1.address, n1.id))
	n1.shell("flock /run/holdfast-credentials.lock cp /expiring/tls.* /etc/holdfast/tls")
	n1.shell(refreshCredentials + "; openssl x509 -in /etc/holdfast/tls/tls.crt -checkend $((89 * 86400))")
	if out := n1.shell(refreshCredentials); out != "" {
		l.t.Fatalf("a second refresh changed files: %s", out)
	}
	n1.shell("systemctl is-active holdfast-task@credentials.timer; systemctl start holdfast-task@credentials")
}

func (l *lifecycle) rotateSecrets() {
	l.putSecret("admin-token", "<(echo short)")
	l.wantFailure(l.instances["n1"].inside(refreshCredentials), "32")
	l.wantLockKept()

	l.run("mv holdfast-ca old; rm admin.token; holdfast cert ca; holdfast auth generate-admin-token admin.token")
	l.putSecret("admin-token", "admin.token")
	for _, files := range []string{"old/ca.{key,crt} holdfast-ca/ca.crt", "holdfast-ca/ca.{key,crt} old/ca.crt", "holdfast-ca/ca.{key,crt}"} {
		l.putSecret("ca", files)
		for _, i := range l.instances {
			i.shell(refreshCredentials)
		}
	}
	for node, i := range l.instances {
		eventually(l.t, node+" uses the new CA", func() bool {
			_, err := l.try("curl -sf --cacert holdfast-ca/ca.crt https://" + i.address + ":7482/readyz")
			return err == nil
		})
	}
	l.wantLockKept()
}

func (l *lifecycle) reboot() {
	l.instances["n2"].stop(powerOff)
	l.instances["n2"].boot()
	l.wantLockKept()
}

// monitor runs the health check as if nine earlier checks had failed.
func (l *lifecycle) monitor(node, wantHealth string) {
	l.t.Helper()
	l.instances[node].shell("seq 9 > /run/holdfast-health-failures; bash /opt/holdfast/monitor.sh || true")
	if got := l.groups()[node].Health; got != wantHealth {
		l.t.Fatalf("%s is %s, want %s", node, got, wantHealth)
	}
}

func (l *lifecycle) eraseVolume(node string) {
	device, _ := l.devices.Load(l.nodeAttribute("aws_ebs_volume.data", node, "id"))
	l.run(fmt.Sprint("wipefs --all ", device))
}

func (l *lifecycle) replaceHungNode() {
	n3 := l.instances["n3"]
	n3.shell("systemctl stop holdfast")
	l.monitor("n3", "Healthy")
	n3.shell(`printf '[Service]\nKillSignal=SIGKILL\n' > /etc/systemd/system/holdfast.service.d/kill.conf
		systemctl daemon-reload; systemctl start holdfast; systemctl stop holdfast; systemctl is-failed holdfast`)
	l.monitor("n3", "Healthy")
	l.wantFailure("TIMEOUT=0 ./replace-nodes.sh holdfast", "all nodes other than n1 are ready")
	n3.shell("systemctl start holdfast; systemctl kill --signal STOP holdfast; seq 3 > " + replacedInstances)
	l.monitor("n3", "Healthy")
	n3.shell("seq 2 > " + replacedInstances)
	l.monitor("n3", "Unhealthy")
	wantText(l.t, n3.shell("cat "+replacedInstances), "1 2 "+n3.id)
	n3.crash()
	l.eraseVolume("n3")
	l.wantLockKept()

	// The monitor has never seen the new instance ready.
	n3 = l.instances["n3"]
	n3.shell("systemctl kill --signal STOP holdfast")
	l.monitor("n3", "Healthy")
	l.wantFailure("TIMEOUT=0 SETTLE=0 ./replace-nodes.sh holdfast n3", "n3: terminating "+n3.id) // and does not wait for the next
	n3.stop(syscall.SIGKILL)
	l.wantLockKept()
	l.instances["n3"].shell(fmt.Sprintf(`seq 3 > %[1]s; bash /opt/holdfast/monitor.sh; test -e %[1]s
		touch -d '25 hours ago' /opt/holdfast/was-ready; bash /opt/holdfast/monitor.sh; test ! -e %[1]s`, replacedInstances))
}

const replacedInstances = "/var/lib/holdfast/replaced-instances"

// resize also changes a setting, which rollingReplacement expects.
func (l *lifecycle) resize(count int) {
	l.apply(fmt.Sprintf(`-refresh=false -var node_count=%d -var 'settings={timing="wan",drain="7s"}'`, count))
	// moto fails to launch from later template versions. The fleet takes its user data from the state.
	for _, g := range l.groups() {
		l.query("ec2", "ModifyLaunchTemplate&SetDefaultVersion=1&LaunchTemplateName="+g.Name, &struct{}{})
		l.query("autoscaling", fmt.Sprintf("UpdateAutoScalingGroup&AutoScalingGroupName=%[1]s&DesiredCapacity=1"+
			"&LaunchTemplate.LaunchTemplateName=%[1]s&LaunchTemplate.Version=1", g.Name), &struct{}{})
	}
	l.wantLockKept()
	eventually(l.t, fmt.Sprintf("%d nodes vote", count), func() bool {
		status := l.holdfast("cluster status -o json")
		return strings.Count(status, "ROLE_LEADER")+strings.Count(status, "ROLE_FOLLOWER") == count
	})
}

func (l *lifecycle) rollingReplacement() {
	// All nodes are ready, but there is first no recent report, and then one without a spare voter.
	l.wantFailure("TIMEOUT=0 ./replace-nodes.sh holdfast", "report a spare voter")
	l.run("aws cloudwatch put-metric-data --namespace Holdfast --metric-name FailureTolerance --dimensions Cluster=holdfast --value 0")
	l.wantFailure("TIMEOUT=0 SETTLE=-50 ./replace-nodes.sh holdfast", "report a spare voter")

	var out strings.Builder
	script, done := l.command(l.t.Context(), "env", "SETTLE=0", "./replace-nodes.sh", "holdfast"), make(chan error, 1)
	script.Stdout, script.Stderr = &out, &out
	go func() { done <- script.Run() }()
	for _, reporter := range []string{"n3", "n3", "n1"} {
		eventually(l.t, "the script terminates an instance", func() bool {
			for node, g := range l.groups() {
				if g.Instance != "" && g.Instance != l.instances[node].id {
					for other, i := range l.instances {
						if other != node && !i.alive() {
							l.t.Fatalf("%s was terminated while %s was down", node, other)
						}
					}
					return true
				}
			}
			_, _ = l.try(l.instances[reporter].inside("bash /opt/holdfast/monitor.sh")) // fails while the node starts
			return len(done) > 0
		})
		l.reconcile()
	}
	if err := <-done; err != nil {
		l.t.Fatalf("replace-nodes.sh: %v\n%s", err, &out)
	}
	for _, i := range l.instances {
		wantText(l.t, i.shell("holdfast config check /etc/holdfast/holdfast.yaml --print"), "drain: 7s")
	}
	l.wantLockKept()
}

func (l *lifecycle) loseAllInstances() {
	l.instances["n2"].crash()
	l.instances["n3"].crash()
	eventually(l.t, "the survivor is unready", func() bool { return !l.instances["n1"].ready() })
	l.monitor("n1", "Healthy")
	l.instances["n1"].crash()
	l.wantLockKept()
}

// HF-10.9: empty nodes wait for a restore instead of creating a new cluster.
func (l *lifecycle) loseAllVolumes() {
	for node, i := range l.instances {
		i.crash()
		l.eraseVolume(node)
	}
	l.reconcile()
	for node, i := range l.instances {
		i.waitForLog("backups exist")
		eventually(l.t, node+" is alive", i.alive)
	}
	for _, i := range l.instances {
		wantText(l.t, i.shell(`tr '\0' ' ' < /proc/$(systemctl show -P MainPID holdfast)/environ`), "HOLDFAST_BOOTSTRAP_EXPECT=0")
		if i.ready() {
			l.t.Fatal("empty nodes formed a second cluster")
		}
	}
	l.instances["n1"].shell(`source /opt/holdfast/env; holdfast backup verify "$BACKUP_URL" --latest --max-age 2h --rehearse`)
	l.instances["n1"].shell(restore + "; " + startServer)
	l.waitUntilReady()

	// The same commands are then repeated on another node.
	l.wantFailure(l.instances["n2"].inside(restore), "the cluster still has a quorum")
	l.instances["n2"].shell(startServer)
	l.waitUntilReady()
}

const (
	restore = `source /opt/holdfast/env
		systemctl stop holdfast.service
		holdfast backup restore --config /etc/holdfast/holdfast.yaml --latest --move-aside --grace 1s`
	startServer = "systemctl restart holdfast-boot@setup"
)
