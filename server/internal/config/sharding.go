package config

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/input/parse"
	"github.com/holdfast-dev/holdfast/server/internal/input/textfile"
)

// Sharding configures the distribution of namespaces over several clusters (HF-31.1).
type Sharding struct {
	Name      string   `key:"name" help:"permanent name of this cluster among the sharded clusters; enables sharding"`
	Clusters  []string `key:"clusters" help:"in the directory cluster, NAME=URL for the client endpoints of every cluster, including this one"`
	Directory []string `key:"directory" help:"in a member cluster, the client URLs of the directory cluster"`
	TokenFile string   `key:"token_file" help:"file with the bearer token for calls to other clusters"`
	CertFile  string   `key:"cert_file" help:"client certificate for calls to other clusters"`
	KeyFile   string   `key:"key_file" help:"private key of --sharding-cert-file"`
	CAFile    string   `key:"ca_file" help:"CA bundle used to verify other clusters (default: system roots)"`

	StartOffline bool `key:"start_offline" help:"in a member cluster, grant locks after an outage even if the directory does not respond; unsafe if the cluster was declared lost or reverted"`
}

const (
	shardingHint    = "see docs/guides/sharding.md"
	clusterNameRule = "must be at most 40 letters, digits, '.', '_' or '-', and start with a letter or digit"
)

// Endpoints returns the URLs in Clusters by cluster name.
func (s Sharding) Endpoints() map[string][]string {
	endpoints := map[string][]string{}
	for _, item := range s.Clusters {
		name, endpoint, _ := strings.Cut(item, "=")
		endpoints[name] = append(endpoints[name], strings.TrimSuffix(endpoint, "/"))
	}
	return endpoints
}

// validateSharding checks that the cluster is unsharded, the directory or a member.
func (c *Config) validateSharding() error {
	s := c.Sharding
	switch {
	case s.StartOffline && len(s.Directory) == 0:
		return Errorf(shardingHint, "--sharding-start-offline applies only to a member cluster, which has --sharding-directory")
	case s.Name+s.TokenFile+s.CertFile+s.KeyFile+s.CAFile == "" && len(s.Clusters)+len(s.Directory) == 0:
		return nil
	case s.Name == "":
		return Errorf(shardingHint, "--sharding-name is required with the other sharding settings")
	case !nodeNamePattern.MatchString(s.Name):
		return Errorf("for example --sharding-name east", "--sharding-name %q: %s", s.Name, clusterNameRule)
	case (len(s.Clusters) == 0) == (len(s.Directory) == 0):
		return Errorf("set the first in the directory cluster, and the second in the others",
			"--sharding-name requires exactly one of --sharding-clusters and --sharding-directory")
	case (s.CertFile == "") != (s.KeyFile == ""):
		return Errorf(shardingHint, "--sharding-cert-file and --sharding-key-file must be set together")
	}
	names := map[string]string{} // by endpoint
	for _, item := range s.Clusters {
		name, endpoint, _ := strings.Cut(item, "=")
		if !nodeNamePattern.MatchString(name) {
			return Errorf("for example east=https://east.example.com:7480", "--sharding-clusters %q: the name %s", item, clusterNameRule)
		}
		if err := c.checkClusterURL("--sharding-clusters", endpoint); err != nil {
			return err
		}
		endpoint = strings.TrimSuffix(endpoint, "/")
		if other, ok := names[endpoint]; ok && other != name {
			return Errorf("each cluster needs its own URLs", "--sharding-clusters: %s is listed for both %s and %s", endpoint, other, name)
		}
		names[endpoint] = name
	}
	for _, endpoint := range s.Directory {
		if err := c.checkClusterURL("--sharding-directory", endpoint); err != nil {
			return err
		}
	}
	if len(s.Clusters) > 0 && s.Endpoints()[s.Name] == nil {
		return Errorf("other clusters redirect clients to these URLs", "--sharding-clusters must include this cluster, %s", s.Name)
	}
	return nil
}

func (c *Config) checkClusterURL(flag, endpoint string) error {
	u, err := parse.URL(endpoint)
	switch {
	case err != nil || strings.TrimSuffix(endpoint, "/") != u.Scheme+"://"+u.Host:
		return Errorf("for example https://east.example.com:7480", "%s %q: must be an http or https URL with only a host and a port", flag, endpoint)
	case u.Scheme == "http" && !c.Insecure && (c.TLS.Enabled() || c.Sharding.TokenFile+c.Sharding.CertFile != ""):
		return Errorf("pass --insecure if a service mesh encrypts the traffic", "%s %q: must use https with TLS or a credential", flag, endpoint)
	}
	return nil
}

// Token reads the bearer token, which is empty if none is configured.
func (s Sharding) Token() (string, error) {
	if s.TokenFile == "" {
		return "", nil
	}
	data, err := textfile.Read(s.TokenFile)
	if err != nil {
		return "", Errorf(shardingHint, "--sharding-token-file: %v", err)
	}
	// The admin token file has one token on each line during a rotation.
	for token := range strings.FieldsSeq(string(data)) {
		return token, nil
	}
	return "", Errorf(shardingHint, "--sharding-token-file %s: the file is empty", s.TokenFile)
}

// TLSConfig reads the files for a connection to another cluster.
func (s Sharding) TLSConfig() (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS13}
	if s.CertFile != "" {
		cert, err := textfile.KeyPair(s.CertFile, s.KeyFile)
		if err != nil {
			return nil, Errorf(shardingHint, "--sharding-cert-file: %v", err)
		}
		config.Certificates = []tls.Certificate{cert}
	}
	if s.CAFile != "" {
		data, err := textfile.Read(s.CAFile)
		if err != nil {
			return nil, Errorf(shardingHint, "--sharding-ca-file: %v", err)
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(data) {
			return nil, Errorf(shardingHint, "--sharding-ca-file %s: the file has no PEM certificate", s.CAFile)
		}
	}
	return config, nil
}

// CheckFiles checks that the credentials can be read.
func (s Sharding) CheckFiles() error {
	_, tokenErr := s.Token()
	_, tlsErr := s.TLSConfig()
	return cmp.Or(tokenErr, tlsErr)
}
