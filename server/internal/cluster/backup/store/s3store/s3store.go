// Package s3store implements store.Store for S3 and compatible servers. Only the CLI imports it, which
// keeps the AWS SDK out of programs that embed a node.
//
// The SDK supplies the configuration, the credentials, the signature and the retry policy. Its generated
// S3 client is larger than the rest of the server, so this package builds the requests itself.
package s3store

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/aws/smithy-go/encoding/httpbinding"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store"
)

type bucket struct {
	client     *client
	url        *url.URL    // of the bucket; its path does not end with a slash
	prefix     string      // empty, or ends with a slash
	header     http.Header // describes new objects
	contentMD5 bool        // whether uploads have a Content-MD5 header
}

// request addresses an object by its full key, or the bucket if the key is empty. The signature requires
// AWS's way of escaping the path.
func (b *bucket) request(method, key string, query url.Values) request {
	u := *b.url
	if key != "" || u.Path == "" {
		u.Path += "/" + key
	}
	u.RawPath = httpbinding.EscapePath(u.Path, false)
	u.RawQuery = strings.ReplaceAll(query.Encode(), "+", "%20")
	return request{Method: method, URL: &u, Header: http.Header{}}
}

// call sends a request, and decodes the response into out unless that is nil.
func (b *bucket) call(ctx context.Context, operation string, r request, out any) (http.Header, error) {
	header, body, err := b.client.call(ctx, r)
	if err == nil && out != nil {
		err = xml.Unmarshal(body, out)
	}
	if e, ok := errors.AsType[*responseError](err); ok && (e.Status == http.StatusPreconditionFailed || e.Code == "PreconditionFailed") {
		return nil, fs.ErrExist // If-None-Match is the only condition that is sent
	}
	if errors.Is(err, io.EOF) { // callers must not mistake this for the end of an object
		return nil, fmt.Errorf("S3 %s: %w", operation, io.ErrUnexpectedEOF)
	}
	if err != nil {
		return nil, fmt.Errorf("S3 %s: %w", operation, err)
	}
	return header, nil
}

func (b *bucket) Put(ctx context.Context, key string, write func(io.Writer) error) error {
	watch := newWatchdog(ctx)
	defer watch.stop()
	u := &upload{ctx: watch.ctx, bucket: b, key: b.prefix + key}
	err := write(writer{u, watch})
	if err == nil {
		err = watch.done(u.commit())
	}
	if err != nil {
		u.abort()
	}
	return err
}

func (b *bucket) Get(ctx context.Context, key string) (io.ReadCloser, int64, error) {
	watch := newWatchdog(ctx)
	body, size, err := b.client.open(watch.ctx, b.request(http.MethodGet, b.prefix+key, nil))
	if err = watch.done(err); err != nil {
		watch.stop()
		return nil, 0, fmt.Errorf("S3 GetObject %s: %w", key, err)
	}
	return reader{body, watch}, size, nil
}

// page is the response of ListObjectsV2.
type page struct {
	XMLName  xml.Name `xml:"ListBucketResult"`
	Contents []struct {
		Key  string
		Size int64
	}
	CommonPrefixes        []struct{ Prefix string }
	IsTruncated           bool
	NextContinuationToken string
}

// children merges the objects and directories in the order of their keys.
func (p page) children(prefix string) []store.Child {
	var children []store.Child
	for _, o := range p.Contents {
		children = append(children, store.Child{Name: o.Key, Size: o.Size})
	}
	for _, d := range p.CommonPrefixes {
		children = append(children, store.Child{Name: d.Prefix, IsDir: true})
	}
	slices.SortFunc(children, func(a, b store.Child) int { return strings.Compare(a.Name, b.Name) })
	for i, c := range children {
		children[i].Name = strings.TrimSuffix(strings.TrimPrefix(c.Name, prefix), "/")
	}
	return children
}

func (b *bucket) List(ctx context.Context, dir, after string) iter.Seq2[store.Child, error] {
	return func(yield func(store.Child, error) bool) {
		prefix := b.prefix + dir
		query := url.Values{"list-type": {"2"}, "prefix": {prefix}, "delimiter": {"/"}}
		if after != "" {
			query.Set("start-after", prefix+after)
		}
		for {
			var p page
			if err := b.watchedCall(ctx, "ListObjectsV2", b.request(http.MethodGet, "", query), &p); err != nil {
				yield(store.Child{}, err)
				return
			}
			for _, child := range p.children(prefix) {
				if child.Name > after && !yield(child, nil) {
					return
				}
			}
			if p.NextContinuationToken == "" {
				if p.IsTruncated { // a restore must not mistake a partial list for the whole archive
					yield(store.Child{}, errors.New("S3 ListObjectsV2: the list is truncated, but has no continuation token"))
				}
				return
			}
			query.Del("start-after")
			query.Set("continuation-token", p.NextContinuationToken)
		}
	}
}

func (b *bucket) Delete(ctx context.Context, key string) error {
	err := b.watchedCall(ctx, "DeleteObject", b.request(http.MethodDelete, b.prefix+key, nil), nil)
	// S3 itself reports success for a missing object, but some other servers do not.
	if e, ok := errors.AsType[*responseError](err); ok && e.Status == http.StatusNotFound {
		return nil
	}
	return err
}

// watchedCall is like call, but ends after stallTimeout.
func (b *bucket) watchedCall(ctx context.Context, operation string, r request, out any) error {
	watch := newWatchdog(ctx)
	defer watch.stop()
	_, err := b.call(watch.ctx, operation, r, out)
	return watch.done(err)
}
