// Package s3store implements store.Store for S3 and compatible servers. Only the CLI imports it, which
// keeps the AWS SDK out of programs that embed a node.
package s3store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"net/url"
	"path"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go/logging"
	"gocloud.dev/blob"
	"gocloud.dev/blob/s3blob"
	"gocloud.dev/gcerrors"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store"
)

// stallTimeout ends a transfer that makes no progress. The AWS SDK would wait forever.
const stallTimeout = time.Minute

var errStalled = fmt.Errorf("the transfer made no progress for %v", stallTimeout)

type bucket struct {
	blobs  *blob.Bucket
	prefix string // empty, or ends with a slash
}

// Open implements store.OpenS3. The query has the parameters of gocloud.dev/blob/s3blob, and credentials
// come from the AWS SDK's default configuration. A custom endpoint implies path-style addressing.
func Open(ctx context.Context, u *url.URL) (store.Store, error) {
	query := u.Query()
	if query.Has("endpoint") && !query.Has("use_path_style") {
		query.Set("use_path_style", "true")
	}
	blobs, err := new(s3blob.URLOpener).OpenBucketURL(ctx, &url.URL{Scheme: u.Scheme, Host: u.Host, RawQuery: query.Encode()})
	if err != nil {
		return nil, err
	}
	return &bucket{blobs, strings.TrimLeft(path.Clean("/"+u.Path)+"/", "/")}, nil
}

// watchdog cancels a context unless it is reset in time.
type watchdog struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	timer  *time.Timer
}

func newWatchdog(ctx context.Context) *watchdog {
	ctx, cancel := context.WithCancelCause(ctx)
	return &watchdog{ctx, cancel, time.AfterFunc(stallTimeout, func() { cancel(errStalled) })}
}

// done records that a step has ended with err, and returns the error to report.
func (w *watchdog) done(err error) error {
	w.timer.Reset(stallTimeout)
	switch {
	case err == nil || errors.Is(err, io.EOF):
		return err
	case w.ctx.Err() != nil:
		return context.Cause(w.ctx)
	case gcerrors.Code(err) == gcerrors.FailedPrecondition:
		return fs.ErrExist
	}
	return err
}

func (w *watchdog) stop() {
	w.timer.Stop()
	w.cancel(nil)
}

type writer struct {
	dst io.Writer
	*watchdog
}

func (w writer) Write(p []byte) (int, error) {
	n, err := w.dst.Write(p)
	return n, w.done(err)
}

type reader struct {
	src io.ReadCloser
	*watchdog
}

func (r reader) Read(p []byte) (int, error) {
	n, err := r.src.Read(p)
	return n, r.done(err)
}

func (r reader) Close() error {
	defer r.stop()
	return r.src.Close()
}

func (b *bucket) Put(ctx context.Context, key string, write func(io.Writer) error) error {
	watch := newWatchdog(ctx)
	defer watch.stop()
	w, err := b.blobs.NewWriter(watch.ctx, b.prefix+key, &blob.WriterOptions{
		ContentType: "application/octet-stream", IfNotExist: true, MaxConcurrency: 1,
	})
	if err != nil {
		return err
	}
	if err := write(writer{w, watch}); err != nil {
		watch.stop() // makes Close abort the upload
		_ = w.Close()
		return err
	}
	return watch.done(w.Close())
}

func (b *bucket) Get(ctx context.Context, key string) (io.ReadCloser, int64, error) {
	watch := newWatchdog(ctx)
	r, err := b.blobs.NewReader(watch.ctx, b.prefix+key, &blob.ReaderOptions{BeforeRead: silence})
	if err = watch.done(err); err != nil {
		watch.stop()
		return nil, 0, err
	}
	return reader{r, watch}, r.Size(), nil
}

// silence keeps the SDK from warning on stderr about responses without a checksum. Objects have their own.
func silence(as func(any) bool) error {
	var options *[]func(*s3.Options)
	if as(&options) {
		*options = append(*options, func(o *s3.Options) { o.Logger = logging.Nop{} })
	}
	return nil
}

func (b *bucket) List(ctx context.Context, dir, after string) iter.Seq2[store.Child, error] {
	options := &blob.ListOptions{Prefix: b.prefix + dir, Delimiter: "/", BeforeList: func(as func(any) bool) error {
		var input *s3.ListObjectsV2Input
		if after != "" && as(&input) && input.ContinuationToken == nil {
			input.StartAfter = new(b.prefix + dir + after)
		}
		return nil
	}}
	return func(yield func(store.Child, error) bool) {
		watch := newWatchdog(ctx)
		defer watch.stop()
		for objects := b.blobs.List(options); ; {
			o, err := objects.Next(watch.ctx)
			if err == io.EOF { //nolint:errorlint // a wrapped io.EOF is a broken connection, not the end of the list
				return
			}
			if err = watch.done(err); err != nil {
				yield(store.Child{}, err)
				return
			}
			name := strings.TrimSuffix(strings.TrimPrefix(o.Key, options.Prefix), "/")
			if name > after && !yield(store.Child{Name: name, Size: o.Size, IsDir: o.IsDir}, nil) {
				return
			}
		}
	}
}

func (b *bucket) Delete(ctx context.Context, key string) error {
	watch := newWatchdog(ctx)
	defer watch.stop()
	if err := b.blobs.Delete(watch.ctx, b.prefix+key); gcerrors.Code(err) != gcerrors.NotFound {
		return watch.done(err)
	}
	return nil
}
