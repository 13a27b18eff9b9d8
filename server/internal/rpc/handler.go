package rpc

import (
	"context"
	"net/http"
	"slices"
	"time"

	"connectrpc.com/connect"
	"connectrpc.com/grpchealth"
	"connectrpc.com/grpcreflect"

	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/directory/v1/directoryv1connect"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1/peerv1connect"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/admission"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/guard"
)

const (
	// maxBodyBytes bounds a client request before it is decoded. It is four times the limit on an
	// Execute batch because JSON is several times larger than binary protobuf.
	maxBodyBytes = 1 << 20
	// maxPeerBodyBytes bounds a request from another node. It fits a full Forward batch.
	maxPeerBodyBytes = 8 << 20
)

// serviceNames lists the Holdfast services on the client port.
var serviceNames = []string{
	holdfastv1connect.AdminServiceName,
	holdfastv1connect.AuditServiceName,
	holdfastv1connect.AuthServiceName,
	holdfastv1connect.BackupServiceName,
	holdfastv1connect.BrowseServiceName,
	holdfastv1connect.ClusterServiceName,
	holdfastv1connect.EncryptionServiceName,
	holdfastv1connect.HistoryServiceName,
	holdfastv1connect.LockServiceName,
	holdfastv1connect.NamespaceServiceName,
	holdfastv1connect.SessionServiceName,
	holdfastv1connect.StatsServiceName,
}

// Handler returns the handler for the client port. It serves the Holdfast API, gRPC health checks
// and gRPC reflection.
func (s *Services) Handler() http.Handler {
	common, codecs := s.commonOptions(maxBodyBytes), codecOptions(s.decodeLimiter)
	configured := connect.WithInterceptors(s.Interceptors...)
	filter := &requestFilter{
		methods:         map[string]http.Handler{},
		auxiliary:       http.NewServeMux(),
		errorWriter:     connect.NewErrorWriter(codecs),
		checkPermission: s.checkPermission,
		node:            s.Node,
		budget:          s.Budget,
	}

	// Interceptors run in the order listed, after the panic recovery in common.
	options := connect.WithHandlerOptions(
		codecs,
		common,
		connect.WithInterceptors(tracingInterceptor(s.Tracer)),
		connect.WithInterceptors(metricsInterceptor{s.Observer, s.Logger}),
		configured,
		connect.WithInterceptors(epochInterceptor{s.router.Cluster}, decodeErrorInterceptor{}, redirectInterceptor{s}),
	)
	filter.register(holdfastv1connect.NewLockServiceHandler(lockService{s}, options))
	filter.register(holdfastv1connect.NewSessionServiceHandler(sessionService{s}, options))
	filter.register(holdfastv1connect.NewAdminServiceHandler(adminService{s}, options))
	filter.register(holdfastv1connect.NewBrowseServiceHandler(browseService{s}, options))
	filter.register(holdfastv1connect.NewStatsServiceHandler(statsService{s}, options))
	filter.register(holdfastv1connect.NewAuditServiceHandler(auditService{s}, options))
	filter.register(holdfastv1connect.NewHistoryServiceHandler(historyService{s}, options))
	filter.register(holdfastv1connect.NewClusterServiceHandler(clusterService{s}, options))
	filter.register(holdfastv1connect.NewEncryptionServiceHandler(encryptionService{s}, options))
	filter.register(holdfastv1connect.NewBackupServiceHandler(backupService{s, make(chan struct{}, 1)}, options))
	filter.register(holdfastv1connect.NewAuthServiceHandler(authService{s}, options))
	filter.register(holdfastv1connect.NewNamespaceServiceHandler(namespaceService{s}, options))
	filter.register(directoryv1connect.NewDirectoryServiceHandler(directoryService{s}, options))

	// Separate limiters keep reads of a single lock from queueing behind listings.
	filter.limitReads(admission.NewLimiter(s.Budget, "lock reads"),
		holdfastv1connect.LockServiceGetLockProcedure,
		holdfastv1connect.LockServiceExplainWaitProcedure)
	filter.limitReads(admission.NewLimiter(s.Budget, "searches"), holdfastv1connect.BrowseServiceSearchLocksProcedure)
	filter.limitReads(admission.NewLimiter(s.Budget, "list requests"),
		holdfastv1connect.BrowseServiceListNamespacesProcedure,
		holdfastv1connect.BrowseServiceListChildrenProcedure,
		holdfastv1connect.BrowseServiceListWaitsProcedure,
		holdfastv1connect.BrowseServiceGetSessionProcedure,
		holdfastv1connect.BrowseServicePreviewRevokeProcedure,
		holdfastv1connect.BrowseServiceListQuotaUsageProcedure,
		holdfastv1connect.LockServiceListLocksProcedure,
		holdfastv1connect.SessionServiceListSessionsProcedure,
		holdfastv1connect.AuthServiceGetPolicyProcedure,
		holdfastv1connect.AuthServiceListTokensProcedure,
		holdfastv1connect.NamespaceServiceGetDirectoryProcedure,
		holdfastv1connect.StatsServiceGetStatsProcedure,
		holdfastv1connect.StatsServiceListInversionsProcedure,
		holdfastv1connect.HistoryServiceListOutagesProcedure,
		holdfastv1connect.AdminServiceListDeadlocksProcedure)
	filter.limitReads(admission.NewLimiter(s.Budget, "history requests"), holdfastv1connect.HistoryServiceGetHistoryProcedure)
	filter.limitReads(admission.NewLimiter(s.Budget, "audit requests"),
		holdfastv1connect.AuditServiceListAuditRecordsProcedure,
		holdfastv1connect.AuditServiceGetAuditCheckpointsProcedure)

	reflector := grpcreflect.NewStaticReflector(append(slices.Clone(serviceNames), grpchealth.HealthV1ServiceName)...)
	filter.auxiliary.Handle(grpchealth.NewHandler(healthService{s}, common, configured))
	filter.auxiliary.Handle(grpcreflect.NewHandlerV1(reflector, common, configured))
	filter.auxiliary.Handle(grpcreflect.NewHandlerV1Alpha(reflector, common, configured))
	return filter
}

// PeerHandler returns the handler for requests from other nodes.
func (s *Services) PeerHandler() http.Handler {
	handler, options := http.NewServeMux(), s.commonOptions(maxPeerBodyBytes)
	handler.Handle(peerv1connect.NewPeerServiceHandler(peerService{s}, options))
	handler.Handle(directoryv1connect.NewLeaderServiceHandler(directoryService{s}, options))
	if s.Standby != nil {
		handler.Handle(peerv1connect.NewPromotionServiceHandler(s.Standby, options))
	}
	return http.MaxBytesHandler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		handler.ServeHTTP(w, r.WithContext(guard.WithRequest(r)))
	}), 2*maxPeerBodyBytes)
}

// commonOptions limits the message size, converts panics to INTERNAL errors, and disables
// compression. Messages are too small to benefit from compression, and disabling it rules out
// decompression bombs.
func (s *Services) commonOptions(maxBytes int) connect.HandlerOption {
	return connect.WithHandlerOptions(
		connect.WithReadMaxBytes(maxBytes),
		connect.WithCompression("gzip", nil, nil),
		connect.WithRecover(func(_ context.Context, spec connect.Spec, _ http.Header, cause any) error {
			return apierror.ToConnect(apierror.FromPanic(s.Logger, spec.Procedure, cause))
		}),
	)
}

// NewHTTPServer returns a server for HTTP/1.1 and HTTP/2. It has no write timeout,
// because blocking calls and streams can last for hours. Dead connections are detected by the read,
// idle and ping timeouts instead.
func NewHTTPServer(handler http.Handler) *http.Server {
	protocols := &http.Protocols{}
	protocols.SetHTTP1(true)
	protocols.SetUnencryptedHTTP2(true)
	return &http.Server{
		Handler:           handler,
		Protocols:         protocols,
		ConnContext:       admission.ConnContext,
		ReadHeaderTimeout: 5 * time.Second,
		ReadTimeout:       30 * time.Second, // applies only until the request body has been read
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    admission.MaxHeaderBytes,
		HTTP2: &http.HTTP2Config{
			MaxConcurrentStreams: admission.MaxStreams,
			SendPingTimeout:      30 * time.Second,
			PingTimeout:          10 * time.Second,
			WriteByteTimeout:     sendTimeout,
		},
	}
}
