package blobstore

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/feature/s3/transfermanager"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go"
	"github.com/aws/smithy-go/logging"
	smithyhttp "github.com/aws/smithy-go/transport/http"
	gcaws "gocloud.dev/aws"
	"gocloud.dev/blob/s3blob"
)

// abortTimeout is short because an abort can delay a shutdown. A lifecycle rule removes what is left.
const abortTimeout = 2 * time.Second

// unsupportedBucket matches the names of directory buckets, whose listings are unordered, and of buckets on Outposts.
var unsupportedBucket = regexp.MustCompile(`--(x|xa|op)-s3$`)

func openS3(ctx context.Context, name string, query url.Values, wrap decorator) (provider, error) {
	options := &s3blob.Options{KMSEncryptionID: take(query, "kmskeyid")}
	if text := take(query, "ssetype"); text != "" {
		choices := types.ServerSideEncryptionAes256.Values()
		i := slices.IndexFunc(choices, func(c types.ServerSideEncryption) bool { return strings.EqualFold(string(c), text) })
		if i < 0 {
			return provider{}, fmt.Errorf(`invalid query parameter "ssetype": must be one of %v`, choices)
		}
		options.EncryptionType = choices[i]
	}
	client, err := newS3Client(ctx, name, query, wrap)
	if err != nil {
		return provider{}, err
	}
	b, err := s3blob.OpenBucket(ctx, client, name, options)
	return provider{
		Bucket: b,
		beforeWrite: func(as func(any) bool) error {
			var uploader *transfermanager.Client
			if !as(&uploader) {
				return errNoOption
			}
			*uploader = *transfermanager.New(client, func(o *transfermanager.Options) {
				o.PartSizeBytes, o.MultipartUploadThreshold, o.Concurrency = partBytes, partBytes, 1
				o.RequestChecksumCalculation = aws.RequestChecksumCalculationWhenRequired
				o.FailTimeout = abortTimeout // otherwise a canceled upload cannot be aborted
			})
			return nil
		},
		skipTo: func(as func(any) bool, name string) error {
			var in *s3.ListObjectsV2Input
			if !as(&in) {
				return errNoOption
			}
			if in.ContinuationToken == nil {
				in.StartAfter = new(aws.ToString(in.Prefix) + name)
			}
			return nil
		},
	}, err
}

func newS3Client(ctx context.Context, name string, query url.Values, wrap decorator) (*s3.Client, error) {
	var accelerate, disableHTTPS bool
	hasEndpoint, endpoint := query.Has("endpoint"), take(query, "endpoint")
	pathStyle := hasEndpoint
	err := takeFlags(query, map[string]*bool{
		"use_path_style": &pathStyle, "s3ForcePathStyle": &pathStyle, "accelerate": &accelerate, "disable_https": &disableHTTPS,
	})
	if err != nil {
		return nil, err
	}
	config, err := loadAWSConfig(ctx, query)
	if err != nil {
		return nil, err
	}
	client := s3.NewFromConfig(config, func(o *s3.Options) {
		if hasEndpoint {
			o.BaseEndpoint = &endpoint
		}
		if o.BaseEndpoint != nil { // these select among AWS's hosts, and the SDK refuses them for another
			o.EndpointOptions.UseFIPSEndpoint = aws.FIPSEndpointStateDisabled
			o.EndpointOptions.UseDualStackEndpoint = aws.DualStackEndpointStateDisabled
		}
		o.UsePathStyle = pathStyle || strings.Contains(name, ".") // a dot does not match a wildcard certificate
		o.UseAccelerate, o.EndpointOptions.DisableHTTPS = accelerate, disableHTTPS
		o.Retryer = retry.AddWithErrorCodes(o.Retryer, s3Conflict)
		o.HTTPClient = smithyhttp.ClientDoFunc(wrap(roundTripFunc(o.HTTPClient.Do)).RoundTrip)
		o.Logger = logging.Nop{}
		makePortable(o)
	})
	return client, checkS3Address(name, client.Options())
}

// s3Conflict is S3's answer to concurrent writes of one key. gocloud.dev reports it as if the object existed.
const s3Conflict = "ConditionalRequestConflict"

func isS3Conflict(err error) bool {
	response, ok := errors.AsType[smithy.APIError](err)
	return ok && response.ErrorCode() == s3Conflict
}

func loadAWSConfig(ctx context.Context, query url.Values) (aws.Config, error) {
	config, err := gcaws.V2ConfigFromURLParams(ctx, query)
	if err != nil || !query.Has("role") {
		return config, err
	}
	// Given a role, gocloud.dev forgets the other parameters, such as fips and the profile with its endpoint.
	for _, name := range []string{"role", "role_session_name", "role_external_id", "role_duration", "web_identity_token_file"} {
		query.Del(name)
	}
	complete, err := gcaws.V2ConfigFromURLParams(ctx, query)
	complete.Credentials = config.Credentials
	return complete, err
}

// checkS3Address reports at the start what would otherwise fail every request, or be unsafe.
func checkS3Address(name string, o s3.Options) error {
	switch {
	case o.Region == "":
		return errors.New("no AWS region is configured; add region=NAME to the query")
	case unsupportedBucket.MatchString(name):
		return errors.New("directory buckets and S3 on Outposts are not supported")
	case o.UseAccelerate && (o.UsePathStyle || o.BaseEndpoint != nil || o.EndpointOptions.UseFIPSEndpoint == aws.FIPSEndpointStateEnabled):
		return errors.New("accelerate cannot be combined with an endpoint, FIPS or path-style addressing")
	case o.BaseEndpoint == nil:
		return nil
	}
	endpoint, err := parseEndpoint(*o.BaseEndpoint)
	if err == nil && strings.HasSuffix(strings.ToLower(endpoint.Hostname()), ".googleapis.com") {
		return errors.New("the S3 interface of Google Cloud Storage ignores If-None-Match, so it would overwrite backups; use a gs:// URL")
	}
	return err
}
