package s3store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/ratelimit"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store"
)

// Open implements store.OpenS3. The parameters of the query are listed in docs/guides/backup.md, and
// everything else comes from the AWS SDK's default configuration.
func Open(ctx context.Context, u *url.URL) (store.Store, error) {
	b, err := open(ctx, u)
	if err != nil {
		return nil, fmt.Errorf("open s3://%s: %w", u.Host, err)
	}
	return b, nil
}

func open(ctx context.Context, u *url.URL) (*bucket, error) {
	o, err := parseOptions(u.Query())
	if err != nil {
		return nil, err
	}
	cfg, err := o.loadConfig(ctx)
	if err != nil {
		return nil, err
	}
	b := &bucket{
		client:     newClient(cfg),
		prefix:     strings.TrimLeft(path.Clean("/"+u.Path)+"/", "/"),
		header:     http.Header{"Content-Type": {"application/octet-stream"}},
		contentMD5: cfg.RequestChecksumCalculation != aws.RequestChecksumCalculationWhenRequired,
	}
	if o.checksum != "" {
		b.contentMD5 = o.checksum == "when_supported"
	}
	if o.sseType != "" {
		b.header.Set("X-Amz-Server-Side-Encryption", o.sseType)
	}
	if o.kmsKeyID != "" {
		b.header.Set("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id", o.kmsKeyID)
	}
	b.url, err = o.bucketURL(ctx, cfg, u.Host)
	return b, err
}

// options holds the query of an s3:// URL.
type options struct {
	region, profile string
	anonymous       bool
	retryTokens     uint64 // 0 means that retries have no quota

	role, roleSessionName, roleExternalID, tokenFile string
	roleDuration                                     time.Duration

	endpoint                                             *url.URL
	pathStyle, accelerate, dualStack, fips, disableHTTPS bool

	sseType, kmsKeyID, checksum string
}

func parseOptions(query url.Values) (options, error) {
	o := options{pathStyle: query.Has("endpoint")}
	texts := map[string]*string{
		"region": &o.region, "profile": &o.profile, "kmskeyid": &o.kmsKeyID, "role": &o.role,
		"role_session_name": &o.roleSessionName, "role_external_id": &o.roleExternalID, "web_identity_token_file": &o.tokenFile,
	}
	var immutableHost bool
	flags := map[string]*bool{
		"anonymous": &o.anonymous, "accelerate": &o.accelerate, "dualstack": &o.dualStack, "fips": &o.fips, "disable_https": &o.disableHTTPS,
		"use_path_style": &o.pathStyle, "s3ForcePathStyle": &o.pathStyle, "hostname_immutable": &immutableHost,
	}
	for _, name := range slices.Sorted(maps.Keys(query)) {
		var err error
		switch value := query.Get(name); {
		case texts[name] != nil:
			*texts[name] = value
		case flags[name] != nil:
			*flags[name], err = strconv.ParseBool(value)
		case name == "endpoint":
			o.endpoint, err = parseEndpoint(value)
		case name == "role_duration":
			o.roleDuration, err = time.ParseDuration(value)
		case name == "rate_limiter_capacity":
			o.retryTokens, err = strconv.ParseUint(value, 10, 31)
		case name == "ssetype":
			o.sseType, err = oneOf(value, "AES256", "aws:kms", "aws:kms:dsse", "aws:fsx", "aws:backup")
		case name == "request_checksum_calculation":
			o.checksum, err = oneOf(value, "when_supported", "when_required")
		case name == "awssdk": // selects an SDK version in other programs' URLs
		case name == "response_checksum_validation": // has no effect, because readers verify the objects' own checksums
			_, err = oneOf(value, "when_supported", "when_required")
		default:
			return o, fmt.Errorf("unknown query parameter %q", name)
		}
		if err != nil {
			return o, fmt.Errorf("invalid query parameter %q: %w", name, err)
		}
	}
	o.pathStyle = o.pathStyle || immutableHost && o.endpoint != nil
	return o, o.checkRole()
}

func oneOf(value string, choices ...string) (string, error) {
	i := slices.IndexFunc(choices, func(choice string) bool { return strings.EqualFold(choice, value) })
	if i < 0 {
		return "", fmt.Errorf("must be one of %s", strings.Join(choices, ", "))
	}
	return choices[i], nil
}

func (o options) checkRole() error {
	switch {
	case o.role == "" && (cmp.Or(o.roleSessionName, o.roleExternalID, o.tokenFile) != "" || o.roleDuration != 0):
		return errors.New("role_session_name, role_external_id, role_duration and web_identity_token_file require role")
	case o.role != "" && !strings.HasPrefix(o.role, "arn:"):
		return errors.New("role must be an ARN")
	case o.role != "" && o.anonymous:
		return errors.New("role cannot be combined with anonymous")
	case o.tokenFile != "" && o.roleExternalID != "":
		return errors.New("role_external_id cannot be combined with web_identity_token_file")
	}
	return nil
}

func (o options) loadConfig(ctx context.Context) (aws.Config, error) {
	cfg, err := config.LoadDefaultConfig(ctx, func(l *config.LoadOptions) error {
		l.Region, l.SharedConfigProfile = o.region, o.profile
		if o.anonymous {
			l.Credentials = aws.AnonymousCredentials{}
		}
		if o.fips {
			l.UseFIPSEndpoint = aws.FIPSEndpointStateEnabled
		}
		if o.dualStack {
			l.UseDualStackEndpoint = aws.DualStackEndpointStateEnabled
		}
		l.Retryer = o.newRetryer
		return nil
	})
	if err != nil {
		return cfg, fmt.Errorf("load the AWS configuration: %w", err)
	}
	if o.role != "" {
		cfg.Credentials = aws.NewCredentialsCache(o.assumeRole(sts.NewFromConfig(cfg)))
	}
	return cfg, nil
}

func (o options) newRetryer() aws.Retryer {
	return retry.NewStandard(func(s *retry.StandardOptions) {
		s.RateLimiter = ratelimit.None
		if o.retryTokens > 0 {
			s.RateLimiter = ratelimit.NewTokenRateLimit(uint(o.retryTokens))
		}
	})
}

func (o options) assumeRole(client *sts.Client) aws.CredentialsProvider {
	if o.tokenFile != "" {
		return stscreds.NewWebIdentityRoleProvider(client, o.role, stscreds.IdentityTokenFile(o.tokenFile), func(r *stscreds.WebIdentityRoleOptions) {
			r.RoleSessionName, r.Duration = o.roleSessionName, o.roleDuration
		})
	}
	return stscreds.NewAssumeRoleProvider(client, o.role, func(r *stscreds.AssumeRoleOptions) {
		r.RoleSessionName, r.Duration = o.roleSessionName, o.roleDuration
		if o.roleExternalID != "" {
			r.ExternalID = &o.roleExternalID
		}
	})
}
