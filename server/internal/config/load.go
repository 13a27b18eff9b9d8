package config

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"

	"github.com/agnivade/levenshtein"
	"github.com/knadh/koanf/v2"
	"github.com/spf13/pflag"

	"github.com/holdfast-dev/holdfast/server/internal/input/parse"
)

// The flag and the variable that name the configuration file.
const (
	fileFlag = "config"
	fileEnv  = envPrefix + "CONFIG"
)

// AddFlags defines --config and the flags of all settings.
func AddFlags(flags *pflag.FlagSet) { addFlags(flags, reflect.TypeFor[Config]()) }

func addFlags(flags *pflag.FlagSet, root reflect.Type) {
	flags.String(fileFlag, "", "YAML configuration `file` (env: "+fileEnv+")")
	for _, f := range settingsOf(root) {
		if !f.hasFlag() {
			continue
		}
		value := &flagValue{typeName: typeName(f.Type), text: f.Tag.Get("default")}
		flag := flags.VarPF(value, f.flag(), "", f.Tag.Get("help"))
		flag.Hidden = f.hidden()
		if value.typeName == "bool" {
			flag.NoOptDefVal = "true"
		}
	}
}

// flagValue keeps a flag's text, so that it is parsed in the same way as a variable.
type flagValue struct {
	typeName, text string
	set            bool
}

func (v *flagValue) String() string { return v.text }
func (v *flagValue) Type() string   { return v.typeName }

func (v *flagValue) Set(text string) error {
	if v.set && v.typeName == "list" {
		text = v.text + "," + text
	}
	v.text, v.set = text, true
	return nil
}

// Load reads and validates the settings. flags must have been passed to AddFlags and parsed, and
// getenv is usually os.Getenv. Load reads no file other than the configuration file.
func Load(flags *pflag.FlagSet, getenv func(string) string) (*Config, error) {
	c := new(Config)
	if err := load(reflect.ValueOf(c).Elem(), flags, getenv); err != nil {
		return nil, err
	}
	c.resolveListeners()
	if err := c.Validate(); err != nil {
		return nil, err
	}
	return c, nil
}

func load(root reflect.Value, flags *pflag.FlagSet, getenv func(string) string) error {
	origin, path := fileEnv, getenv(fileEnv)
	if flags.Changed(fileFlag) {
		origin, path = "--"+fileFlag, flags.Lookup(fileFlag).Value.String()
	}
	if err := parse.Path(path); err != nil {
		return Errorf("", "%s: %v", origin, err)
	}
	file := koanf.New(".")
	if path != "" {
		if err := file.Load(yamlFile{path, root.Type()}, nil); err != nil {
			return err
		}
	}
	for _, f := range settingsOf(root.Type()) {
		// Overridden values are decoded too, so that an override cannot hide a mistake.
		sources := []source{
			{"default of " + f.key, nilIfEmpty(f.Tag.Get("default"))},
			{path + ": " + f.key, file.Get(f.key)},
			{f.env(), f.envValue(getenv)},
		}
		if f.hasFlag() && flags.Changed(f.flag()) {
			sources = append(sources, source{"--" + f.flag(), flags.Lookup(f.flag()).Value.String()})
		}
		for _, s := range sources {
			if s.value == "" && f.protects() {
				return Errorf("check the variable or template behind it, or omit the setting to run without it", "%s: is empty", s.name)
			}
			if !f.secret() && parse.ContainsSecret(fmt.Sprint(s.value)) { // errors and logs quote paths and names
				return Errorf("save the secret in a file, and pass its path", "%s: must not contain a token or a private key", s.name)
			}
			target := root.FieldByIndex(f.Index)
			if err := s.decode(target); err != nil {
				return err
			}
			if err := f.checkText(s.name, target); err != nil {
				return err
			}
		}
	}
	return nil
}

// envValue returns the setting's variable, or nil if it is empty or is a service link. For a Service
// named holdfast-client, Kubernetes sets HOLDFAST_CLIENT_PORT=tcp://IP:PORT in every pod.
func (f field) envValue(getenv func(string) string) any {
	value := getenv(f.env())
	if strings.HasSuffix(f.env(), "_PORT") && strings.Contains(value, "://") {
		return nil
	}
	return nilIfEmpty(value)
}

func nilIfEmpty(text string) any {
	if text == "" {
		return nil
	}
	return text
}

// yamlFile is a koanf.Provider that rejects unknown keys and additional YAML documents.
type yamlFile struct {
	path string
	root reflect.Type
}

func (f yamlFile) ReadBytes() ([]byte, error) { return os.ReadFile(f.path) }

func (f yamlFile) Read() (map[string]any, error) {
	data, err := f.ReadBytes()
	if err != nil {
		return nil, Errorf("check --config and "+fileEnv, "cannot read the configuration: %v", err)
	}
	document, err := decodeYAML(f.path, data)
	if err != nil {
		return nil, err
	}
	values, _ := document.(map[string]any) // checkKeys rejects other types
	return values, checkKeys(f.path, "", document, f.root)
}

func oneLine(err error) string { return strings.Join(strings.Fields(err.Error()), " ") }

// CheckEnvironment returns a warning for each variable in environ that looks like a misspelled
// setting. Unknown variables cannot be errors, because clients and Kubernetes use the same prefix.
func CheckEnvironment(environ []string) (warnings []string) {
	known := []string{fileEnv}
	for _, f := range settingsOf(reflect.TypeFor[Config]()) {
		known = append(known, f.env())
	}
	for _, entry := range environ {
		name, _, _ := strings.Cut(entry, "=")
		if !strings.HasPrefix(name, envPrefix) || slices.Contains(known, name) {
			continue
		}
		// Short names get less tolerance, or HOLDFAST_BIN would be taken for HOLDFAST_DIR.
		tolerance := min(maxTypoDistance, (len(name)-len(envPrefix))/3)
		if i := slices.IndexFunc(known, func(k string) bool { return levenshtein.ComputeDistance(name, k) <= tolerance }); i >= 0 {
			warnings = append(warnings, fmt.Sprintf("ignoring unknown variable %s; did you mean %s?", name, known[i]))
		}
	}
	return warnings
}
