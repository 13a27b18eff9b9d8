package blobstore

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"strconv"
	"strings"

	"gocloud.dev/blob"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store"
)

// provider is a bucket, and the options of its SDK that gocloud.dev has no portable form of.
type provider struct {
	*blob.Bucket
	// beforeWrite may be nil. See blob.WriterOptions.
	beforeWrite func(as func(any) bool) error
	// skipTo lets a listing omit the children that sort before name. See blob.ListOptions.
	skipTo func(as func(any) bool, name string) error
	// summarize returns the text of an error. It may be nil.
	summarize func(error) string
}

// maxAttempts is the AWS SDK's default. Google's would retry until the context ends, and never report the cause.
const maxAttempts = 3

// errNoOption means that a driver has not passed the type that its documentation lists.
var errNoOption = errors.New("gocloud.dev does not expose the request")

// decorator wraps the transport that carries the requests to a bucket, but not those for credentials.
type decorator func(http.RoundTripper) http.RoundTripper

// openers do not use the network.
var openers = map[string]func(ctx context.Context, bucket string, query url.Values, wrap decorator) (provider, error){
	"s3": openS3, "gs": openGCS, "azblob": openAzure,
}

// Open implements store.OpenBucket. The parameters of the query are listed in docs/guides/backup.md.
func Open(ctx context.Context, u *url.URL) (store.Store, error) { return open(ctx, u, observe) }

func open(ctx context.Context, u *url.URL, wrap decorator) (store.Store, error) {
	opener := openers[u.Scheme]
	if opener == nil {
		return nil, fmt.Errorf("unknown URL scheme %q", u.Scheme)
	}
	p, err := opener(ctx, u.Host, u.Query(), wrap)
	if err != nil {
		return nil, fmt.Errorf("open %s://%s: %s", u.Scheme, u.Host, redact(err.Error()))
	}
	return &bucket{p, strings.TrimLeft(path.Clean("/"+u.Path)+"/", "/")}, nil
}

// newHTTPClient does not follow redirects, which would pass on Google's token, and Azure's shared access signature
// in the Referer header.
func newHTTPClient(wrap decorator) *http.Client {
	return &http.Client{
		Transport:     wrap(http.DefaultTransport),
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// takeFlags parses the boolean parameters that are present, and removes them from the query.
func takeFlags(query url.Values, flags map[string]*bool) (err error) {
	for name, flag := range flags {
		if !query.Has(name) {
			continue
		}
		if *flag, err = strconv.ParseBool(query.Get(name)); err != nil {
			return fmt.Errorf("invalid query parameter %q: %w", name, err)
		}
		query.Del(name)
	}
	return nil
}

// take removes a parameter from the query, and returns its value.
func take(query url.Values, name string) string {
	defer query.Del(name)
	return query.Get(name)
}

func parseEndpoint(s string) (*url.URL, error) {
	u, err := url.Parse(s)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, errors.New("the endpoint must be an http:// or https:// URL")
	}
	return u, nil
}
