package rpc

import (
	"net/http"
	"slices"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"connectrpc.com/grpchealth"
	"connectrpc.com/grpcreflect/v2"

	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/directory/v1/directoryv1connect"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1/peerv1connect"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/admission"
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
	filter := &requestFilter{
		methods:         map[string]http.Handler{},
		auxiliary:       http.NewServeMux(),
		errorWriter:     connecthttp.NewErrorWriter(),
		checkPermission: s.checkPermission,
		node:            s.Node,
		budget:          s.Budget,
	}
	filter.register(s.apiServer(), append(mountOptions(maxBodyBytes),
		connecthttp.WithCodecs(newProtoCodec(s.decodeLimiter), newJSONCodec(s.decodeLimiter))))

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

	reflection := connect.NewServer(append([]connect.ServerInterceptor{errorInterceptor(s.Logger)}, s.Interceptors...)...)
	names := append(slices.Clone(serviceNames), grpchealth.HealthV1ServiceName)
	grpcreflect.Register(reflection, grpcreflect.WithNamer(grpcreflect.NamerFunc(func() []string { return names })))
	connecthttp.Mount(filter.auxiliary, reflection, mountOptions(maxBodyBytes)...)
	filter.auxiliary.Handle(healthService{s}.handler())
	return filter
}

// apiServer returns the Holdfast services of the client port, behind their interceptors.
func (s *Services) apiServer() *connect.Server {
	metrics := metricsInterceptor{s.Observer, s.Logger}
	server := connect.NewServer(slices.Concat( // The first interceptor is outermost.
		[]connect.ServerInterceptor{errorInterceptor(s.Logger), tracingInterceptor(s.Tracer), metrics.wrap},
		s.Interceptors,
		[]connect.ServerInterceptor{epochInterceptor{s.router.Cluster}.wrap, decodeErrorInterceptor, redirectInterceptor{s}.wrap},
	)...)
	holdfastv1connect.RegisterLockServiceHandler(server, lockService{s})
	holdfastv1connect.RegisterSessionServiceHandler(server, sessionService{s})
	holdfastv1connect.RegisterAdminServiceHandler(server, adminService{s})
	holdfastv1connect.RegisterBrowseServiceHandler(server, browseService{s})
	holdfastv1connect.RegisterStatsServiceHandler(server, statsService{s})
	holdfastv1connect.RegisterAuditServiceHandler(server, auditService{s})
	holdfastv1connect.RegisterHistoryServiceHandler(server, historyService{s})
	holdfastv1connect.RegisterClusterServiceHandler(server, clusterService{s})
	holdfastv1connect.RegisterEncryptionServiceHandler(server, encryptionService{s})
	holdfastv1connect.RegisterBackupServiceHandler(server, backupService{s, make(chan struct{}, 1)})
	holdfastv1connect.RegisterAuthServiceHandler(server, authService{s})
	holdfastv1connect.RegisterNamespaceServiceHandler(server, namespaceService{s})
	directoryv1connect.RegisterDirectoryServiceHandler(server, directoryService{s})
	return server
}

// PeerHandler returns the handler for requests from other nodes.
func (s *Services) PeerHandler() http.Handler {
	server, handler := connect.NewServer(errorInterceptor(s.Logger)), http.NewServeMux()
	peerv1connect.RegisterPeerServiceHandler(server, peerService{s})
	directoryv1connect.RegisterLeaderServiceHandler(server, directoryService{s})
	if s.Standby != nil {
		peerv1connect.RegisterPromotionServiceHandler(server, s.Standby)
	}
	connecthttp.Mount(handler, server, mountOptions(maxPeerBodyBytes)...)
	return http.MaxBytesHandler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		handler.ServeHTTP(w, r.WithContext(guard.WithRequest(r)))
	}), 2*maxPeerBodyBytes)
}

// mountOptions limits the message size and disables compression. Messages are too small to benefit
// from compression, and disabling it rules out decompression bombs.
func mountOptions(maxBytes int) []connecthttp.Option {
	return []connecthttp.Option{connecthttp.WithReadMaxBytes(maxBytes), connecthttp.WithCompressors()}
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
