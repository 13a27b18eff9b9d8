package credentials

import (
	"fmt"
	"os"
	"strings"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/hostpattern"
)

// EnvTrustedHosts names the variable with the default trusted hosts, separated by commas.
const EnvTrustedHosts = "HOLDFAST_TRUSTED_HOSTS"

// TrustedHostsFromEnv returns the entries of HOLDFAST_TRUSTED_HOSTS.
func TrustedHostsFromEnv() []string {
	return strings.Fields(strings.ReplaceAll(os.Getenv(EnvTrustedHosts), ",", " "))
}

// ValidateTrustedHosts returns an error unless each entry is a host or "*.domain", with an optional port.
func ValidateTrustedHosts(hosts []string) error {
	for _, host := range hosts {
		if !hostpattern.Valid(host) {
			return fmt.Errorf("%q is not of the form HOST, HOST:PORT or *.DOMAIN", host)
		}
	}
	return nil
}
