// Package store keeps immutable objects in a directory or a bucket.
package store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/input/parse"
)

// Store holds objects under slash-separated keys. Implementations are safe for concurrent use.
type Store interface {
	// Put durably creates an object with what write produces. The object appears complete or not at all.
	// If the key is taken, Put changes nothing and returns an error that matches fs.ErrExist. It may succeed
	// instead if the object has the same content, so callers that compete for a key must write different ones.
	Put(ctx context.Context, key string, write func(io.Writer) error) error
	// Get opens an object and returns its size in bytes.
	Get(ctx context.Context, key string) (io.ReadCloser, int64, error)
	// List yields the children of dir whose names sort after the given one, in order. dir is empty or ends
	// with a slash. A missing dir has no children.
	List(ctx context.Context, dir, after string) iter.Seq2[Child, error]
	// Delete removes an object if it exists.
	Delete(ctx context.Context, key string) error
}

// ErrConflict means that Put has failed after the store reported a concurrent write. The key may be taken or free.
var ErrConflict = errors.New("another request is writing the same object")

// Child is an object or a directory.
type Child struct {
	Name  string
	Size  int64
	IsDir bool
}

// OpenBucket opens the URL of a bucket without using the network. Callers supply it, so that only the
// holdfast command links the cloud SDKs.
type OpenBucket func(ctx context.Context, u *url.URL) (Store, error)

// bucketSchemes stand for S3, Google Cloud Storage and Azure Blob Storage.
var bucketSchemes = []string{"s3", "gs", "azblob"}

// Extension ends the name of a backup file.
const Extension = ".hfb"

// Location names a store or a single object.
type Location struct {
	path string   // set for the local file system
	url  *url.URL // set for a bucket
}

// Parse accepts a path, file:///PATH or SCHEME://BUCKET/PATH. It performs no I/O.
func Parse(s string) (Location, error) {
	if s == "" {
		return Location{}, errors.New("the location is empty")
	}
	if !strings.Contains(s, "://") {
		return Location{path: s}, parse.Path(s)
	}
	if err := parse.Text(s); err != nil {
		return Location{}, err
	}
	// The errors do not quote the URL, which may contain a secret.
	u, err := url.Parse(s)
	if _, ok := errors.AsType[url.EscapeError](err); ok || strings.Contains(s, "#") {
		return Location{}, errors.New("write % as %25 and # as %23 in a URL")
	}
	switch {
	case err != nil:
	case u.User != nil:
		return Location{}, errCredentials
	case u.Scheme == "file" && u.Host == "" && u.Path != "" && u.RawQuery == "":
		return Location{path: u.Path}, parse.Path(u.Path)
	case slices.Contains(bucketSchemes, u.Scheme) && u.Host != "":
		return Location{url: u}, checkBucketURL(u)
	}
	return Location{}, errors.New("the location must be a path, file:///PATH, s3://BUCKET/PATH, gs://BUCKET/PATH or azblob://CONTAINER/PATH")
}

var errCredentials = errors.New("the URL must not contain credentials; set them in the environment, such as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")

// checkBucketURL refuses what would send the backups to another server than the intended one, or log a secret.
func checkBucketURL(u *url.URL) error {
	query, err := url.ParseQuery(u.RawQuery)
	if err != nil { // URL.Query would skip the parameter, which may be the endpoint
		return errors.New("the URL's query is malformed; separate its parameters with &, and write % as %25 and ; as %3B")
	}
	hasPort := strings.Contains(u.Host, ":")
	endpoint, err := url.Parse(query.Get("endpoint"))
	switch {
	case err == nil && endpoint.User != nil, hasPort && strings.Contains(u.Path, "@"): // a slash in the secret has ended the host
		return errCredentials
	case hasPort:
		return errors.New("the URL must start with the name of a bucket; put the address of a server in the query, such as endpoint=URL")
	}
	return nil
}

// String returns the location without the URL's query.
func (l Location) String() string {
	if l.url == nil {
		return l.path
	}
	return l.url.Scheme + "://" + l.url.Host + l.url.Path
}

// Path returns the path in the local file system, or "" for a bucket.
func (l Location) Path() string { return l.path }

// Join returns the location of a key, for display.
func (l Location) Join(key string) string {
	if l.url == nil {
		return filepath.Join(l.path, key)
	}
	return strings.TrimSuffix(l.String(), "/") + "/" + key
}

// Split returns the store that contains the object at l, and its key. If l is itself a store, the key is
// empty. A path is a store if it is a directory or ends with a slash, and a URL unless it ends with Extension.
func (l Location) Split() (root Location, key string) {
	if l.url != nil {
		parent := *l.url
		if strings.HasSuffix(parent.Path, Extension) {
			parent.Path, key = path.Split(parent.Path)
		}
		return Location{url: &parent}, key
	}
	if info, err := os.Stat(l.path); err == nil && info.IsDir() || strings.HasSuffix(l.path, "/") {
		return l, ""
	}
	return Location{path: filepath.Dir(l.path)}, filepath.Base(l.path)
}

// Open returns the store at l. openBucket may be nil.
func (l Location) Open(ctx context.Context, openBucket OpenBucket) (Store, error) {
	switch {
	case l.url == nil:
		return Dir(l.path), nil
	case openBucket == nil:
		return nil, fmt.Errorf("open %s: this program supports only directories", l)
	}
	return openBucket(ctx, l.url)
}

// OpenExisting is like Open, but the store never creates its directory, and fails while that is missing (HF-24.5).
func (l Location) OpenExisting(ctx context.Context, openBucket OpenBucket) (Store, error) {
	if l.url == nil {
		return existingDir{Dir(l.path)}, nil
	}
	return l.Open(ctx, openBucket)
}
