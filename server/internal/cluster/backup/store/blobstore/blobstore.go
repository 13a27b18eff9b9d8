// Package blobstore implements store.Store on gocloud.dev/blob, for S3, Google Cloud Storage and Azure Blob
// Storage. Only the CLI imports it, which keeps the cloud SDKs out of programs that embed a node.
package blobstore

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"iter"
	"net/http"
	"path"
	"slices"

	"gocloud.dev/blob"
	"gocloud.dev/gcerrors"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store"
)

const (
	// partBytes is how much of an upload one request carries. S3 allows 10,000 parts, so an object can have 78 GiB.
	partBytes = 8 << 20
	pageSize  = 1000
)

// repeatedUploadStatuses are the responses to a request that has succeeded before, such as S3's NoSuchUpload.
var repeatedUploadStatuses = []int{http.StatusBadRequest, http.StatusNotFound, http.StatusConflict, http.StatusGone}

type bucket struct {
	provider
	prefix string // empty, or ends with a slash
}

func (b *bucket) Put(ctx context.Context, key string, write func(io.Writer) error) error {
	t := b.start(ctx)
	defer t.stop()
	object, err := b.NewWriter(t.ctx, b.prefix+key, &blob.WriterOptions{
		IfNotExist: true, ContentType: "application/octet-stream", BufferSize: partBytes, MaxConcurrency: 1, BeforeWrite: b.beforeWrite,
	})
	if err != nil {
		return t.failure(err)
	}
	w := &writer{dst: object, transfer: t, sum: sha256.New()}
	if err := write(w); err != nil || w.err != nil {
		t.stop() // otherwise Close would commit what has been written
		_ = object.Close()
		return cmp.Or(err, w.err)
	}
	if err = object.Close(); err == nil {
		return nil
	}
	// If a response was lost, the SDK's retry has collided with the object that the first attempt created.
	err = uploadFailure(t, err)
	if (errors.Is(err, fs.ErrExist) || slices.Contains(repeatedUploadStatuses, t.status())) && b.contains(ctx, key, w) {
		return nil
	}
	return err
}

func uploadFailure(t *transfer, err error) error {
	switch {
	case t.status() == http.StatusPreconditionFailed || gcerrors.Code(err) == gcerrors.FailedPrecondition && !isS3Conflict(err):
		return fs.ErrExist // no other condition is sent
	case t.contended.Load():
		return fmt.Errorf("%w: %w", store.ErrConflict, t.failure(err))
	}
	return t.failure(err)
}

// contains reports whether the object at key has exactly what w has written.
func (b *bucket) contains(ctx context.Context, key string, w *writer) bool {
	r, size, err := b.Get(ctx, key)
	if err != nil {
		return false
	}
	defer r.Close()
	if size != w.size {
		return false
	}
	sum := sha256.New()
	_, err = io.Copy(sum, r)
	return err == nil && bytes.Equal(sum.Sum(nil), w.sum.Sum(nil))
}

type writer struct {
	dst      io.Writer
	transfer *transfer
	sum      hash.Hash
	size     int64
	err      error // the first failure, after which the object must not be committed
}

func (w *writer) Write(p []byte) (int, error) {
	if w.err != nil {
		return 0, w.err
	}
	n, err := w.dst.Write(p)
	w.transfer.progress()
	w.sum.Write(p[:n])
	w.size += int64(n)
	if err != nil {
		w.err = uploadFailure(w.transfer, err)
	}
	return n, w.err
}

func (b *bucket) Get(ctx context.Context, key string) (io.ReadCloser, int64, error) {
	t := b.start(ctx)
	var object *blob.Reader
	err := t.call(func() (err error) {
		object, err = b.NewReader(t.ctx, b.prefix+key, nil)
		return err
	})
	if err == nil {
		return reader{object, t}, object.Size(), nil
	}
	t.stop()
	if t.status() == http.StatusNotFound {
		err = fmt.Errorf("%w: %w", fs.ErrNotExist, err)
	}
	return nil, 0, err
}

type reader struct {
	src      io.ReadCloser
	transfer *transfer
}

func (r reader) Read(p []byte) (int, error) {
	n, err := r.src.Read(p)
	if err != nil && err != io.EOF { //nolint:errorlint // a wrapped EOF is a broken connection
		err = r.transfer.failure(err)
	}
	return n, err
}

func (r reader) Close() error {
	defer r.transfer.stop()
	return r.src.Close()
}

func (b *bucket) List(ctx context.Context, dir, after string) iter.Seq2[store.Child, error] {
	options := &blob.ListOptions{Prefix: b.prefix + dir, Delimiter: "/"}
	if after != "" {
		options.BeforeList = func(as func(any) bool) error { return b.skipTo(as, after) }
	}
	return func(yield func(store.Child, error) bool) {
		for token := blob.FirstPageToken; len(token) > 0; {
			var page []*blob.ListObject
			t := b.start(ctx)
			err := t.call(func() (err error) {
				page, token, err = b.ListPage(t.ctx, token, pageSize, options)
				return err
			})
			t.stop()
			if err != nil {
				yield(store.Child{}, err)
				return
			}
			for _, o := range page {
				child := store.Child{Name: path.Base(o.Key), Size: o.Size, IsDir: o.IsDir}
				// Web consoles represent an empty directory by an object whose key is the prefix.
				if o.Key != options.Prefix && child.Name > after && !yield(child, nil) {
					return
				}
			}
		}
	}
}

func (b *bucket) Delete(ctx context.Context, key string) error {
	t := b.start(ctx)
	defer t.stop()
	err := t.call(func() error { return b.Bucket.Delete(t.ctx, b.prefix+key) })
	if t.status() == http.StatusNotFound { // gcerrors.NotFound also stands for a denied request and an unknown host
		return nil
	}
	return err
}
