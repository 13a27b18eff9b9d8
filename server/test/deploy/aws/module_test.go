package aws

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// module is a copy of the module, in an account with a VPC and a package.
type module struct {
	*account
	subnets   []string
	resources []resource // as of the last apply
}

type resource struct {
	Address, Type string
	Index         any            `json:"index_key"`
	Values        map[string]any `json:"attributes"`
}

func newModule(t *testing.T) *module {
	m := &module{account: newAccount(t)}
	var created struct {
		VPC    string `xml:"vpc>vpcId"`
		Subnet string `xml:"subnet>subnetId"`
	}
	network := fmt.Sprintf("127.%d", 100+rand.IntN(100))
	m.query("ec2", "CreateVpc&CidrBlock="+network+".0.0/16", &created)
	for i, zone := range "abc" {
		m.query("ec2", fmt.Sprintf("CreateSubnet&VpcId=%s&CidrBlock=%s.%d.0/24&AvailabilityZone=%s%c", created.VPC, network, i, region, zone), &created)
		m.subnets = append(m.subnets, created.Subnet)
	}
	checksum := m.run(fmt.Sprintf(`cp -r %[1]q/server/deploy/aws/{*.tf,*.json,*.sh,node} .
		tar -cf package.rpm -C %[1]q/server/deploy/packages holdfast.service
		aws s3 mb s3://artifacts > /dev/null
		aws s3 cp --quiet package.rpm s3://artifacts/holdfast_0.1.0_linux_arm64.rpm
		sha256sum package.rpm`, m.repo))
	m.write("terraform.tfvars", fmt.Sprintf(`vpc_id = %q
		subnet_ids = ["%s"]
		client_cidrs = ["10.0.0.0/16"]
		package_url = "s3://artifacts/holdfast_0.1.0_linux_arm64.rpm"
		package_sha256 = %q
		settings = { timing = "wan", autopilot = { stabilization = "1s" }, auth = { admins = ["cert:ops"] } }
		`, created.VPC, strings.Join(m.subnets, `","`), checksum[:64]))
	// S3 Control prefixes the endpoint's host with the account ID, so it reaches moto only through a proxy.
	m.write("provider.tf", fmt.Sprintf("provider \"aws\" {\nhttp_proxy = %[1]q\nhttps_proxy = %[1]q\ns3_use_path_style = true\nmax_retries = 3\n}\n", m.url))
	// An override needs no registry, and saves every command from hashing the provider.
	provider := m.run(fmt.Sprintf("ls -d %q/.cache/programs/terraform-provider-aws/plugins/*/hashicorp/aws/*/*", m.repo))
	m.write(".tofurc", fmt.Sprintf("provider_installation {\ndev_overrides {\n\"hashicorp/aws\" = %q\n}\n}\n", provider))
	return m
}

func (m *module) apply(options string) {
	m.t.Helper()
	m.run("tofu apply -auto-approve -parallelism 30 " + options)
	var state struct {
		Resources []struct {
			Type, Name string
			Instances  []resource
		}
	}
	noError(m.t, json.Unmarshal([]byte(m.run("cat terraform.tfstate")), &state))
	m.resources = nil
	for _, block := range state.Resources {
		for _, r := range block.Instances {
			r.Type, r.Address = block.Type, block.Type+"."+block.Name
			if r.Index != nil {
				r.Address += fmt.Sprintf("[%#v]", r.Index)
			}
			m.resources = append(m.resources, r)
		}
	}
}

// allowPlainHTTP deletes the policy of the backup bucket, which requires TLS.
func (m *module) allowPlainHTTP() {
	m.run("aws s3api delete-bucket-policy --bucket " + m.attribute("aws_s3_bucket.backups", "bucket"))
}

// attribute returns an attribute of a resource, such as aws_ebs_volume.data["n1"], as text.
func (m *module) attribute(address, name string) string {
	m.t.Helper()
	i := slices.IndexFunc(m.resources, func(r resource) bool { return r.Address == address })
	if i < 0 {
		m.t.Fatalf("the state lacks %s", address)
	}
	return fmt.Sprint(m.resources[i].Values[name])
}

func (m *module) nodeAttribute(resource, node, name string) string {
	return m.attribute(fmt.Sprintf("%s[%q]", resource, node), name)
}

func TestInvalidVariablesFailThePlan(t *testing.T) {
	t.Parallel()
	m := newModule(t)
	wantText(t, m.run("tofu validate"), "The configuration is valid")
	// One plan reports all errors that do not depend on each other.
	for _, cases := range []map[string]string{{
		`name = "Locks_1"`:                          "name must be",
		`node_count = 4`:                            "node_count must be 3 or 5",
		`subnet_ids = ["subnet-1"]`:                 "exactly 3 subnets",
		`client_cidrs = ["10.0.0.1/16"]`:            "client_cidrs must",
		`metrics_cidrs = ["::/0"]`:                  "metrics_cidrs must",
		`https_egress_cidrs = []`:                   "https_egress_cidrs must",
		`package_url = "s3://b/'; id; '_arm64.rpm"`: "package_url must",
		`package_sha256 = "abc"`:                    "package_sha256 must",
		`ami_id = "latest"`:                         "ami_id must",
		`volume = { size = 10, iops = 6000 }`:       "500 per GiB",
		`dns = { zone_id = "Z", name = "a b" }`:     "dns.name must",
		`alarm_actions = ["pager"]`:                 "alarm_actions must",
		`settings = { bootstrap = true }`:           "keys that the module manages",
	}, {
		`settings = { backup = { url = "/tmp" } }`:                                    "keys that the module manages",
		`instance_type = "m7i.large"`:                                                 "architecture of package_url",
		`package_url = "s3://artifacts/none_arm64.rpm"`:                               "data.aws_s3_object.package",
		`log_retention_days = 2`:                                                      "retention_in_days to be one of",
		`volume = { throughput = 1000 }`:                                              "a quarter of the IOPS",
		fmt.Sprintf(`subnet_ids = [%[1]q, %[1]q, %[2]q]`, m.subnets[0], m.subnets[1]): "3 different availability zones",
	}, {
		`vpc_id = "vpc-1"`:           "must belong to vpc_id",
		`instance_type = "t4g.nano"`: "at least 2 GiB",
		`volume = { size = 8 }`:      "volume.size must",
		fmt.Sprintf(`settings = { drain = %q }`, strings.Repeat("x", 6200)): "at most 6 KiB",
	}, {
		`volume = { size_gb = 100 }`:    "only size, iops and throughput",
		`settings = { drain = "120s" }`: "at most 55s",
	}} {
		var lines, messages []string
		for line, message := range cases {
			lines, messages = append(lines, line), append(messages, message)
		}
		m.write("invalid.tfvars", strings.Join(lines, "\n"))
		m.wantFailure("tofu plan -var-file invalid.tfvars", messages...)
	}

	m.write("invalid.tfvars", `settings = {
		drian = "7s", "log.level" = "debug", timing = "fast", stats = false
		history = { max_size = 1, max_age = 7, enabled = "no" }
		console = { oidc = { client = "a", scopes = ["email"] } }
		auth = { oidc = [{ name = "a", required_claims = { any = "b" } }, { name = 1, isuer = "c" }] }
	}`)
	m.wantFailure("tofu apply -auto-approve -var-file invalid.tfvars",
		`unknown keys: "log.level", auth.oidc.isuer, console.oidc.client, drian, history.max_size. See`,
		"invalid values: stats must be an object; timing must be lan or wan; history.enabled must be true or false; "+
			"history.max_age must be a duration such as 30s; auth.oidc.name must be a string.")
	wantText(t, m.run("aws kms list-keys"), `"Keys": []`)
}

func TestOptionsAndDestroy(t *testing.T) {
	t.Parallel()
	m := newModule(t)
	m.run(`cat > options.auto.tfvars << END
		name = "the-longest-allowed-name"
		node_count = 5
		xray = false
		metrics_cidrs = ["10.1.0.0/24"]
		dns = {
			name = "locks.example.com"
			zone_id = "$(basename $(aws route53 create-hosted-zone --name example.com --caller-reference 1 --query HostedZone.Id --output text))"
		}
		settings = { auth = { admins = ["cert:$(openssl rand -hex 3000)"] } }
END`)
	m.apply("")
	for node, zone := range map[string]string{"n1": "a", "n2": "b", "n3": "c", "n4": "a", "n5": "b"} {
		wantText(t, m.nodeAttribute("aws_autoscaling_group.node", node, "availability_zones"), region+zone)
		wantText(t, m.nodeAttribute("aws_ebs_volume.data", node, "kms_key_id"), m.attribute("aws_kms_key.this", "arn"))
		if size := len(m.nodeAttribute("aws_launch_template.node", node, "user_data")); size > 16384 {
			t.Errorf("%s has %d bytes of encoded user data, want at most 16384", node, size)
		}
	}
	var configs map[string]string
	noError(t, json.Unmarshal([]byte(m.run("tofu output -json node_configs")), &configs))
	m.write("n5.yaml", configs["n5"])
	wantText(t, m.run("holdfast config check n5.yaml --skip-files --print"), "bootstrap_expect: 5")
	wantText(t, m.run("tofu output -raw endpoints"), ",https://n5.locks.example.com:7480")
	if text := configs["n5"] + m.attribute("aws_iam_role_policy.node", "policy"); strings.Contains(text, "xray:") || strings.Contains(text, ":4318") {
		t.Errorf("tracing is configured although xray is false: %s", text)
	}
	var open []string
	for _, r := range m.resources {
		if r.Type == "aws_vpc_security_group_ingress_rule" && r.Values["cidr_ipv4"] != nil {
			open = append(open, fmt.Sprintf("%v %v-%v", r.Values["cidr_ipv4"], r.Values["from_port"], r.Values["to_port"]))
		}
	}
	if want := []string{"10.1.0.0/24 7482-7482", "10.0.0.0/16 7480-7480", "10.0.0.0/16 7480-7480"}; !slices.Equal(open, want) {
		t.Errorf("got ingress from %q, want %q", open, want)
	}

	plan := m.run(fmt.Sprintf(`tofu plan -refresh=false -var instance_type=c7g.large -var 'subnet_ids=[%q,%q,%q]'`, m.subnets[2], m.subnets[0], m.subnets[1]))
	wantText(t, plan, "Plan: 0 to add")
	wantText(t, plan, " 0 to destroy")

	wantText(t, m.nodeAttribute("aws_autoscaling_group.node", "n1", "suspended_processes"), "InstanceRefresh")

	// moto enforces the policy of the bucket, so the test reads that from the state.
	bucket, key := m.attribute("aws_s3_bucket.backups", "bucket"), m.attribute("aws_kms_key.this", "arn")
	m.allowPlainHTTP()
	m.run("aws s3 cp n5.yaml s3://" + bucket + "/backups/")
	const options = " -refresh=false -auto-approve -parallelism 30"
	m.wantFailure("tofu destroy"+options, "keeps-backups-unless-force_destroy")
	m.run("mkdir removed; cp provider.tf terraform.tfstate removed")
	m.wantFailure("tofu -chdir=removed apply"+options, "keeps-backups-unless-force_destroy")
	wantText(t, m.run("tofu -chdir=removed state list"), "aws_s3_bucket_policy.backups")
	for command, want := range map[string]string{
		"kms describe-key --key-id " + key:                            `"KeyState": "Enabled"`,
		"s3api get-public-access-block --bucket " + bucket:            `"BlockPublicPolicy": true`,
		"s3api get-bucket-encryption --bucket " + bucket:              key,
		"s3api get-bucket-versioning --bucket " + bucket:              `"Status": "Enabled"`,
		"s3api get-bucket-lifecycle-configuration --bucket " + bucket: `"NoncurrentDays": 7`,
		"secretsmanager list-secrets":                                 "the-longest-allowed-name/ca",
	} {
		wantText(t, m.run("aws "+command), want)
	}
	if got := m.run("aws ec2 describe-snapshots --filters Name=tag:holdfast:cluster,Values=the-longest-allowed-name --query 'length(Snapshots)'"); got != "5" {
		t.Errorf("the destroy left %s snapshots, want 5", got)
	}

	m.run("tofu apply -var force_destroy=true -target aws_dynamodb_table.destroy_guard" + options)
	m.run("tofu destroy -var force_destroy=true" + options)
	wantText(t, m.run("aws kms describe-key --key-id "+key), `"KeyState": "PendingDeletion"`)
}
