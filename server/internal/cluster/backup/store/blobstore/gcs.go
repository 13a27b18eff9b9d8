package blobstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"sync/atomic"

	"cloud.google.com/go/auth"
	"cloud.google.com/go/auth/credentials"
	"cloud.google.com/go/auth/httptransport"
	"cloud.google.com/go/storage"
	"gocloud.dev/blob/gcsblob"
	"google.golang.org/api/googleapi"
	"google.golang.org/api/option"

	"github.com/holdfast-dev/holdfast/server/internal/input/textfile"
)

// maxUploadRetries is for all parts of an upload together.
const maxUploadRetries = 5

// discard replaces the SDK's logger, which GOOGLE_SDK_GO_LOGGING_LEVEL makes print tokens and the objects' contents.
var discard = slog.New(slog.DiscardHandler)

// openGCS does not use gcsblob's URL opener, which asks the metadata server at once, and continues with made-up
// credentials if it finds none.
func openGCS(ctx context.Context, name string, query url.Values, wrap decorator) (provider, error) {
	endpoint, anonymous, err := parseGCSQuery(query)
	if err != nil {
		return provider{}, err
	}
	transport := newHTTPClient(wrap)
	if !anonymous {
		if err := httptransport.AddAuthorizationMiddleware(transport, auth.NewCredentials(&auth.CredentialsOptions{TokenProvider: new(googleTokens)})); err != nil {
			return provider{}, err
		}
	}
	client, err := storage.NewClient(ctx, option.WithHTTPClient(transport), option.WithoutAuthentication(), option.WithLogger(discard),
		option.WithEndpoint(endpoint.JoinPath("storage/v1/").String()), storage.WithJSONReads())
	if err != nil {
		return provider{}, err
	}
	client.SetRetry(storage.WithPolicy(storage.RetryAlways), storage.WithMaxAttempts(maxAttempts))
	b, err := gcsblob.OpenBucket(ctx, nil, name, &gcsblob.Options{Client: client})
	return provider{Bucket: b, beforeWrite: limitUploadRetries, skipTo: func(as func(any) bool, name string) error {
		var q *storage.Query
		if !as(&q) {
			return errNoOption
		}
		q.StartOffset = q.Prefix + name
		return nil
	}}, err
}

func parseGCSQuery(query url.Values) (endpoint *url.URL, anonymous bool, err error) {
	if os.Getenv("STORAGE_EMULATOR_HOST") != "" {
		return nil, false, errors.New("STORAGE_EMULATOR_HOST would redirect the backups; unset it, and add endpoint=URL to the query for an emulator")
	}
	endpoint, err = parseEndpoint(cmp.Or(take(query, "endpoint"), "https://storage.googleapis.com"))
	if err = cmp.Or(err, takeFlags(query, map[string]*bool{"anonymous": &anonymous})); err != nil {
		return nil, false, err
	}
	for name := range query {
		return nil, false, fmt.Errorf("unknown query parameter %q", name)
	}
	if endpoint.Scheme == "http" && !anonymous && !net.ParseIP(endpoint.Hostname()).IsLoopback() {
		return nil, false, errors.New("an http:// endpoint would receive the access token in plain text; use https:// or anonymous=true")
	}
	return endpoint, anonymous, nil
}

// limitUploadRetries is needed because uploads ignore storage.WithMaxAttempts. It also retries conflicts.
func limitUploadRetries(as func(any) bool) error {
	var object **storage.ObjectHandle
	if !as(&object) {
		return errNoOption
	}
	var retries atomic.Int64
	*object = (*object).Retryer(storage.WithErrorFunc(func(err error) bool {
		response, ok := errors.AsType[*googleapi.Error](err)
		return (storage.ShouldRetry(err) || ok && response.Code == http.StatusConflict) && retries.Add(1) <= maxUploadRetries
	}))
	return nil
}

// googleTokens looks for the Application Default Credentials when a request needs them, so that a node starts without
// the network (HF-24.5).
type googleTokens struct {
	found atomic.Pointer[auth.Credentials]
}

func (g *googleTokens) Token(ctx context.Context) (*auth.Token, error) {
	if g.found.Load() == nil {
		found, err := findGoogleCredentials()
		if err != nil {
			return nil, err
		}
		g.found.CompareAndSwap(nil, found)
	}
	return g.found.Load().Token(ctx)
}

const googleCredentialsVariable = "GOOGLE_APPLICATION_CREDENTIALS"

// findGoogleCredentials reads the file in googleCredentialsVariable itself. The SDK fails on a byte order mark, and
// its error quotes the variable, into which the private key is sometimes pasted in place of a path.
func findGoogleCredentials() (*auth.Credentials, error) {
	options := &credentials.DetectOptions{Scopes: []string{storage.ScopeReadWrite}, Logger: discard}
	file := os.Getenv(googleCredentialsVariable)
	if file == "" {
		return credentials.DetectDefault(options)
	}
	data, err := textfile.Read(file)
	if failure, ok := errors.AsType[*fs.PathError](err); ok {
		err = failure.Err
	}
	if err != nil {
		return nil, fmt.Errorf("%s must name a readable file: %w", googleCredentialsVariable, err)
	}
	options.CredentialsJSON = data //nolint:staticcheck // deprecated for untrusted input; the SDK would read the same file
	found, err := credentials.DetectDefault(options)
	if err != nil {
		return nil, fmt.Errorf("the file in %s is invalid: %w", googleCredentialsVariable, err)
	}
	return found, nil
}
