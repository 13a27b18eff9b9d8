package s3store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"regexp"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sts"
)

// endpoint is the part of the AWS configuration that determines the address of S3.
type endpoint struct {
	Custom          *url.URL // from AWS_ENDPOINT_URL or its equivalents; nil for AWS itself
	FIPS, DualStack bool
}

// source is implemented by the SDK's environment and shared configuration.
type source interface {
	GetIgnoreConfiguredEndpoints(context.Context) (ignore, found bool, err error)
	GetServiceBaseEndpoint(ctx context.Context, sdkID string) (endpoint string, found bool, err error)
	GetUseFIPSEndpoint(context.Context) (aws.FIPSEndpointState, bool, error)
	GetUseDualStackEndpoint(context.Context) (aws.DualStackEndpointState, bool, error)
}

// lookup returns the value from the first source that has one.
func lookup[T any](config aws.Config, get func(source) (T, bool, error)) (value T) {
	for _, s := range config.ConfigSources {
		if s, ok := s.(source); ok {
			if v, found, err := get(s); found && err == nil {
				return v
			}
		}
	}
	return value
}

// configuredEndpoint applies the SDK's order of precedence: the environment comes before the shared
// configuration, and within each, a setting for S3 comes before a global one.
func configuredEndpoint(ctx context.Context, config aws.Config) (endpoint, error) {
	fips := lookup(config, func(s source) (aws.FIPSEndpointState, bool, error) { return s.GetUseFIPSEndpoint(ctx) })
	dualStack := lookup(config, func(s source) (aws.DualStackEndpointState, bool, error) { return s.GetUseDualStackEndpoint(ctx) })
	e := endpoint{FIPS: fips == aws.FIPSEndpointStateEnabled, DualStack: dualStack == aws.DualStackEndpointStateEnabled}
	if lookup(config, func(s source) (bool, bool, error) { return s.GetIgnoreConfiguredEndpoints(ctx) }) {
		return e, nil
	}
	custom := lookup(config, func(s source) (string, bool, error) { return s.GetServiceBaseEndpoint(ctx, "S3") })
	if custom == "" || os.Getenv("AWS_ENDPOINT_URL") != "" && os.Getenv("AWS_ENDPOINT_URL_S3") == "" {
		custom = aws.ToString(config.BaseEndpoint)
	}
	var err error
	if custom != "" {
		e.Custom, err = parseEndpoint(custom)
	}
	return e, err
}

func parseEndpoint(s string) (*url.URL, error) {
	u, err := url.Parse(s)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, errors.New("the endpoint must be an http:// or https:// URL")
	}
	return u, nil
}

// regionDomain returns the DNS suffix of the region, such as "eu-west-1.amazonaws.com". The SDK exposes
// its table of partitions only through the endpoints of services, so regionDomain asks for that of STS,
// which the credential chain links anyway.
func regionDomain(ctx context.Context, config aws.Config) (string, error) {
	if config.Region == "" {
		return "", errors.New("no AWS region is configured")
	}
	e, err := sts.NewDefaultEndpointResolverV2().ResolveEndpoint(ctx, sts.EndpointParameters{Region: &config.Region})
	if err != nil {
		return "", fmt.Errorf("resolve the AWS region %q: %w", config.Region, err)
	}
	return strings.TrimPrefix(e.URI.Host, "sts."), nil
}

// hostLabel matches the bucket names that can be part of a host name. A dot would not match the server's
// wildcard certificate.
var hostLabel = regexp.MustCompile(`^[a-z0-9][a-z0-9-]{1,61}[a-z0-9]$`)

func (o options) bucketURL(ctx context.Context, config aws.Config, name string) (*url.URL, error) {
	e, err := configuredEndpoint(ctx, config)
	if err != nil {
		return nil, err
	}
	e.Custom, e.FIPS, e.DualStack = cmp.Or(o.endpoint, e.Custom), e.FIPS || o.fips, e.DualStack || o.dualStack
	pathStyle := o.pathStyle || !hostLabel.MatchString(name)
	if o.accelerate && (pathStyle || e.FIPS || e.Custom != nil) {
		return nil, errors.New("accelerate cannot be combined with an endpoint, FIPS or path-style addressing")
	}
	domain, err := regionDomain(ctx, config) // also requires a region, which every signature names
	if err != nil {
		return nil, err
	}
	u := cmp.Or(e.Custom, &url.URL{Scheme: "https", Host: awsHost(e, o.accelerate, domain)})
	if o.disableHTTPS {
		u.Scheme = "http"
	}
	u.Path = strings.TrimRight(u.Path, "/")
	if pathStyle || net.ParseIP(u.Hostname()) != nil {
		u.Path += "/" + name
	} else {
		u.Host = name + "." + u.Host
	}
	return u, nil
}

// awsHost returns a name such as s3-fips.dualstack.us-east-1.amazonaws.com.
func awsHost(e endpoint, accelerate bool, domain string) string {
	host := "s3."
	switch {
	case accelerate:
		host = "s3-accelerate."
		_, domain, _ = strings.Cut(domain, ".") // has no region
	case e.FIPS:
		host = "s3-fips."
	}
	if e.DualStack {
		host += "dualstack."
	}
	return host + domain
}
