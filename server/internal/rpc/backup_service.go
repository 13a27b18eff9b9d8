package rpc

import (
	"context"
	"strings"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/admission"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/guard"
)

// backupService implements holdfast.v1.BackupService. The method is documented in backup.proto.
type backupService struct {
	*Services
	running chan struct{} // admits one backup at a time
}

func (s backupService) SaveBackup(
	ctx context.Context, _ *v1.SaveBackupRequest, stream holdfastv1connect.BackupServiceSaveBackupServerStream,
) error {
	release, rejection := s.Budget.Reserve(ctx, admission.Tenant{Principal: guard.Caller(ctx).Principal})
	if rejection != nil {
		return apierror.ToConnect(rejection)
	}
	defer release()
	ctx, tracker := s.Guard.Track(ctx, guard.Requirement{Action: policy.Admin})
	defer tracker.Close()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stop := context.AfterFunc(s.router.Stopping(), func() { cancel(apierror.Wrap(apierror.New(apierror.ShuttingDown, s.NodeID))) })
	defer stop()
	select {
	case s.running <- struct{}{}:
		defer func() { <-s.running }()
	case <-ctx.Done():
		return s.streamError(ctx, ctx.Err())
	}
	w := &backupWriter{stream: stream, response: streamWriterFrom(ctx)}
	defer w.response.reset()
	failure := s.router.Recorded(ctx, guard.Caller(ctx).Principal, "backup.save", "", func() *v1.Error {
		return backupFailure(ctx, s.WriteBackup(ctx, w, func(fraction float64) { w.progress = fraction }))
	})
	if failure != nil && ctx.Err() != nil {
		return s.streamError(ctx, ctx.Err())
	}
	return apierror.ToConnect(failure)
}

// backupFailure includes the cause, such as an unreachable KMS, because the caller is an administrator.
func backupFailure(ctx context.Context, err error) *v1.Error {
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	if detail := apierror.Detail(err); err == nil || detail != nil {
		return detail
	}
	failure := apierror.New(apierror.Internal)
	failure.Message, failure.Hint = "the backup failed: "+strings.ToValidUTF8(err.Error(), "?"), "repeat the request, or try another node"
	return failure
}

// backupWriter sends each write as one message.
type backupWriter struct {
	stream   holdfastv1connect.BackupServiceSaveBackupServerStream
	response *streamWriter
	progress float64
}

func (w *backupWriter) Write(p []byte) (int, error) {
	w.response.extendDeadline()
	if err := w.stream.Send(&v1.SaveBackupResponse{Data: p, Progress: w.progress}); err != nil {
		return 0, err
	}
	return len(p), nil
}
