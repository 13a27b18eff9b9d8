package config

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"
)

// input holds the three sources of settings. env and args are separated by spaces.
type input struct{ file, env, args string }

func (in input) prepare(t *testing.T, root reflect.Type) (*pflag.FlagSet, func(string) string) {
	t.Helper()
	env := map[string]string{fileEnv: filepath.Join(t.TempDir(), "node.yaml"), "HOLDFAST_DIR": "data"}
	if err := os.WriteFile(env[fileEnv], []byte(in.file), 0o600); err != nil {
		t.Fatal(err)
	}
	for entry := range strings.FieldsSeq(in.env) {
		name, value, _ := strings.Cut(entry, "=")
		env[name] = value
	}
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	addFlags(flags, root)
	if err := flags.Parse(strings.Fields(in.args)); err != nil {
		t.Fatal(err)
	}
	return flags, func(name string) string { return env[name] }
}

func (in input) mustLoad(t *testing.T) *Config {
	t.Helper()
	c, err := Load(in.prepare(t, reflect.TypeFor[Config]()))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// HF-13.1
func TestPrecedence(t *testing.T) {
	const file, env = "{drain: 1d, join: ['a:1', 'b:1'], insecure: true}", "HOLDFAST_DRAIN=2s HOLDFAST_JOIN=c:1"
	for in, want := range map[input]Config{
		{}:                              {Drain: 10 * time.Second},
		{file: "drain:\nlog:\n"}:        {Drain: 10 * time.Second},
		{file: file, args: "--config="}: {Drain: 10 * time.Second},
		{file: file}:                    {Drain: 24 * time.Hour, Join: []string{"a:1", "b:1"}, Insecure: true},
		{file: file, env: env}:          {Drain: 2 * time.Second, Join: []string{"c:1"}, Insecure: true},

		{file, env, "--drain 0s --join d:1,e:1 --join f:1 --insecure=false"}: {Join: []string{"d:1", "e:1", "f:1"}},
	} {
		if got := in.mustLoad(t); got.Drain != want.Drain || !slices.Equal(got.Join, want.Join) || got.Insecure != want.Insecure {
			t.Errorf("%+v: drain %v, join %v, insecure %v", in, got.Drain, got.Join, got.Insecure)
		}
	}
}

func TestListenersHaveOwnAddresses(t *testing.T) {
	c := input{args: "--listen :: --client-port 9000 --advertise n1.example --peer-listen 10.0.0.1:81 --tls-dir d --auth-enabled=false"}.mustLoad(t)
	got := []string{c.Client.Listen, c.Client.Advertise, c.Peer.Listen, c.Peer.Advertise, c.Admin.Listen}
	if want := []string{"[::]:9000", "https://n1.example:9000", "10.0.0.1:81", "n1.example:81", "[::]:9002"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// HF-13.1
func TestInvalidSettings(t *testing.T) {
	for in, want := range map[input]string{
		{file: "tls: {dri: x}"}:                    `unknown key "tls.dri"; did you mean "tls.dir"?`,
		{file: "tls-dir: x"}:                       `did you mean "tls.dir"?`,
		{file: "tls.dir: x"}:                       "nested keys: tls: {dir: ...}",
		{file: "encryption: {key: }"}:              "encryption.key has no value",
		{args: "--encryption-key arn:aws:kms:x"}:   "must have the form awskms://",
		{file: "pprof: true"}:                      `did you mean "admin.pprof"?`,
		{file: "frobnicate:"}:                      `unknown key "frobnicate"; see docs/`,
		{file: "tls: true"}:                        "tls must be a mapping",
		{file: "- a"}:                              "the file must be a mapping",
		{file: "name: a\nname: b"}:                 `line 2: mapping key "name" already defined`,
		{file: "name: a\n---\ntls: {dir: x}"}:      "single YAML document",
		{file: "drain: 10", args: "--drain 1s"}:    "node.yaml: drain: must be a duration",
		{file: "client_port: 1.5"}:                 "client_port: must be an integer",
		{file: "join: [1]"}:                        "join[0]: must be a string",
		{env: "HOLDFAST_INSECURE=maybe"}:           "HOLDFAST_INSECURE: must be true or false",
		{args: "--log-level loud"}:                 "--log-level: ",
		{args: "--config missing.yaml"}:            "cannot read the configuration",
		{args: "--listen 127.0.0.1:80"}:            "without a port",
		{args: "--peer-listen 127.0.0.1:7480"}:     "client.listen and peer.listen are both",
		{args: "--admin-listen :70000"}:            "between 1 and 65535",
		{args: "--health-listen 127.0.0.1:7482"}:   "admin.listen and admin.health_listen are both",
		{args: "--tls-key-file k"}:                 "TLS requires tls.dir",
		{args: "--tls-peer-dir d"}:                 "TLS requires tls.dir",
		{file: "tls: {cert_file: c, key_file: k}"}: "to verify other nodes",
		{args: "--auth-enabled"}:                   "authentication without TLS",

		{args: "--tls-dir d --tls-peer-allowed-identities *"}: `"*" must be a URI or DNS name`,
	} {
		_, err := Load(in.prepare(t, reflect.TypeFor[Config]()))
		if e, ok := errors.AsType[*Error](err); !ok || !strings.Contains(e.Error()+"; "+e.Hint(), want) {
			t.Errorf("%+v: got %#v, want %q", in, err, want)
		}
	}
}

func TestForeignVariablesAreIgnored(t *testing.T) {
	const foreign = `HOLDFAST_NAME=orders/42 HOLDFAST_NAMESPACE=a HOLDFAST_TOKEN=7 HOLDFAST_PARENTS=a HOLDFAST_BIN=a
		HOLDFAST_ENDPOINTS=a HOLDFAST_CACERT=a HOLDFAST_CERT=a HOLDFAST_KEY=a HOLDFAST_AUTH_TOKEN=a HOLDFAST_AUTH_TOKEN_FILE=a
		HOLDFAST_PORT=tcp://10.0.0.1:7480 HOLDFAST_CLIENT_PORT=tcp://10.0.0.1:7480 HOLDFAST_SERVICE_PORT=1 HOLDFAST_SERVICE_HOST=a`
	if got, want := (input{env: foreign}).mustLoad(t), (input{}).mustLoad(t); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	got := CheckEnvironment(strings.Fields(foreign + " HOLDFAST_TLSDIR=secret"))
	if want := []string{"ignoring unknown variable HOLDFAST_TLSDIR; did you mean HOLDFAST_TLS_DIR?"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestVariablesAreUnique(t *testing.T) {
	keys := map[string]string{fileEnv: "--config"}
	for _, f := range settingsOf(reflect.TypeFor[Config]()) {
		if other := keys[f.env()]; other != "" {
			t.Errorf("%s and %s both use %s", other, f.key, f.env())
		}
		keys[f.env()] = f.key
	}
}

func TestPrintedSettingsLoadAgain(t *testing.T) {
	want := input{args: "--drain 0s --log-level debug --join a:1 --tls-dir d --auth-enabled=false"}.mustLoad(t)
	printed, err := yaml.Marshal(want.Redacted())
	if err != nil {
		t.Fatal(err)
	}
	if got := (input{file: string(printed)}).mustLoad(t); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// HF-13.1: secrets have no flag and are not printed, even inside a list.
func TestSecretsAndLists(t *testing.T) {
	var settings struct {
		Token string `key:"token" secret:"true"`
		Items []struct {
			Age      time.Duration `key:"age"`
			Password string        `key:"password" secret:"true"`
		} `key:"items"`
	}
	root := reflect.ValueOf(&settings).Elem()
	flags, getenv := input{env: `HOLDFAST_TOKEN=s1 HOLDFAST_ITEMS=[{"age":"1m","password":"s2"}]`}.prepare(t, root.Type())
	if err := load(root, flags, getenv); err != nil || settings.Token != "s1" || flags.Lookup("token") != nil {
		t.Fatalf("got %+v, %v, flag %v", settings, err, flags.Lookup("token"))
	}
	const want = `{"items":[{"age":"1m0s","password":"REDACTED"}],"token":"REDACTED"}`
	if got, err := json.Marshal(redactSection(root)); string(got) != want {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
	for in, want := range map[input]string{
		{file: "items: [{pasword: hunter2}]"}:           `unknown key "items[0].pasword"`,
		{env: `HOLDFAST_ITEMS=[{"pasword":"hunter2"}]`}: `HOLDFAST_ITEMS: unknown key "[0].pasword"`,
		{file: "token: [hunter2]"}:                      "token: must be a string",
		{file: "token: *hunter2"}:                       "invalid YAML",
		{file: "token: !!int hunter2"}:                  "invalid YAML",
	} {
		flags, getenv := in.prepare(t, root.Type())
		if err := load(root, flags, getenv); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%+v: got %v, want %q", in, err, want)
		}
	}
}

// HF-13.1
func TestSlipsAreRefusedInEverySource(t *testing.T) {
	for in, want := range map[input]string{
		{file: `dir: "data\r"`}:                   "node.yaml: dir: contains a carriage return",
		{file: "audit:\n  dir: |\n    audit\n"}:   "audit.dir: contains a line break",
		{file: `join: ["a:1 "]`}:                  "join[0]: begins or ends with white space",
		{file: "auth: {oidc: [{ca_file: ~/ca}]}"}: "auth.oidc[0].ca_file: begins with a ~",
		{file: "client_port: 0x1d38"}:             "must be an integer in decimal digits",
		{env: `HOLDFAST_DIR="data"`}:              "HOLDFAST_DIR: is enclosed in quotes",
		{env: "HOLDFAST_ADMIN_TOKEN='a'"}:         "HOLDFAST_ADMIN_TOKEN: is enclosed in quotes",
		{env: "HOLDFAST_CONFIG=$ETC/a"}:           "HOLDFAST_CONFIG: contains a variable",
		{args: "--dir --bootstrap"}:               "--dir: begins with --",
		{args: "--backup-url s3:/bucket"}:         "looks like a URL",
		{args: "--encryption-key="}:               "--encryption-key: is empty",
		{args: "--tls-dir="}:                      "--tls-dir: is empty",
		{args: "--admin-token-file="}:             "--admin-token-file: is empty",
		{args: "--backup-url="}:                   "--backup-url: is empty",
		{file: `encryption: {key: ""}`}:           "node.yaml: encryption.key: is empty",
		{file: `tls: {dir: ""}`}:                  "tls.dir: is empty",
		{file: `auth: {admin_token_file: ""}`}:    "auth.admin_token_file: is empty",
		{file: `backup: {url: ""}`}:               "backup.url: is empty",
		{file: "history: {max_size_mib: 10.000}"}: "history.max_size_mib: must be an integer in decimal digits, without a point",
		{env: "HOLDFAST_CLIENT_PORT=7.480"}:       "without a point",
		{args: "--advertise $(POD_IP)"}:           `--advertise "$(POD_IP)": contains a variable`,
		{args: "--peer-advertise $POD_IP:7481"}:   "contains a variable",
		{args: "--client-advertise http://$(IP)"}: "client.advertise: contains a variable",
		{args: "--encryption-key ~/key"}:          "begins with a ~",
		{args: "--client-advertise n1:7480"}:      "client.advertise: must be an http",
	} {
		if _, err := Load(in.prepare(t, reflect.TypeFor[Config]())); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want %q", in, err, want)
		}
	}
	for _, in := range []input{{file: "client_port: 07400"}, {env: "HOLDFAST_CLIENT_PORT=07400"}, {args: "--client-port 07400"}} {
		if got := in.mustLoad(t).ClientPort; got != 7400 {
			t.Errorf("%+v: got port %d, want 7400", in, got)
		}
	}
}

func TestFractionalSettingAcceptsAPoint(t *testing.T) {
	for text, want := range map[string]float64{"0.250": 0.25, "1.0": 1} {
		if got := *(input{file: "tracing: {sample_ratio: " + text + "}"}).mustLoad(t).Tracing.SampleRatio; got != want {
			t.Errorf("%s: got %v, want %v", text, got, want)
		}
	}
}

// HF-13.1: this is what an environment file with CRLF line ends does.
func TestNoVariableKeepsACarriageReturn(t *testing.T) {
	for _, f := range settingsOf(reflect.TypeFor[Config]()) {
		if f.secret() || f.Type.Kind() == reflect.Slice { // white space around these is dropped
			continue
		}
		flags, _ := input{}.prepare(t, reflect.TypeFor[Config]())
		_, err := Load(flags, func(name string) string { return map[string]string{f.env(): "1\r"}[name] })
		if err == nil || !strings.Contains(err.Error(), f.env()+": contains a carriage return") {
			t.Errorf("%s: got %v", f.env(), err)
		}
	}
}
