package access

import (
	"context"
	"slices"
	"strings"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/emptypb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
)

// methodCase states who may call a method. It is deliberately independent of the server's own table.
type methodCase struct {
	// allowed lists the roles besides admin that may make the request, starting with the weakest.
	allowed string
	// request is the body in JSON. It can refer to the variables of a fixture.
	request string
	// harmless replaces request for an allowed caller, if that would disturb the cluster.
	harmless string
	// fails is the error that an allowed caller gets, if any.
	fails connect.Code
}

const (
	anyone  = "neighbor lock read revoke monitor operate audit"
	readers = "read lock revoke"
	owner   = "owner" // only the principal of the session, not even an administrator

	ofSession = `{"sessionId":$session}`
	ofGrant   = `{"sessionId":$session,"grantId":$grant}`
)

var methodCases = map[string]methodCase{
	"LockService/Execute":     {allowed: owner, request: `{"sessionId":$session,"operations":[{"release":{"grantId":$grant}}]}`},
	"LockService/Acquire":     {allowed: "lock", request: `{"name":"billing/new","mode":"MODE_SHARED","ttl":"3600s"}`},
	"LockService/Release":     {allowed: owner, request: ofGrant},
	"LockService/Convert":     {allowed: owner, request: `{"sessionId":$session,"grantId":$grant,"mode":"MODE_SHARED","wait":"1s"}`},
	"LockService/Renew":       {allowed: owner, request: ofGrant},
	"LockService/Cancel":      {allowed: owner, request: `{"sessionId":$session,"requestId":2}`},
	"LockService/GetLock":     {allowed: readers, request: `{"name":"billing/victim"}`},
	"LockService/ListLocks":   {allowed: readers, request: `{"prefix":"billing/victim","stale":true}`},
	"LockService/WatchLocks":  {allowed: readers, request: `{"prefix":"billing"}`},
	"LockService/ExplainWait": {allowed: readers, request: `{"name":"billing/victim"}`},

	"SessionService/OpenSession":  {allowed: "lock neighbor", request: `{"ttl":"3600s"}`},
	"SessionService/RenewSession": {allowed: owner, request: ofSession},
	"SessionService/CloseSession": {allowed: owner, request: ofSession},
	"SessionService/ListSessions": {allowed: readers + " neighbor"},
	"SessionService/Events":       {allowed: owner, request: ofSession},

	"StatsService/ListInversions": {allowed: readers + " neighbor"},
	"StatsService/GetStats":       {allowed: readers, request: `{"prefix":"billing/victim"}`},

	"AdminService/RevokeGrant":   {allowed: "revoke", request: ofGrant},
	"AdminService/RevokeSession": {allowed: "admin", request: ofSession}, // needs the whole namespace
	"AdminService/ListDeadlocks": {allowed: readers + " neighbor"},

	"AdminService/RequestRelease": {allowed: "revoke", request: ofGrant},
	"AdminService/ClearTombstone": {allowed: "revoke", request: `{"name":"billing/victim","grantId":$grant}`, fails: connect.CodeInvalidArgument},
	"AdminService/Freeze":         {allowed: "revoke", request: `{"prefix":"billing/frozen","reason":"repairs"}`},
	"AdminService/Thaw":           {allowed: "revoke", request: `{"prefix":"billing/victim"}`, fails: connect.CodeInvalidArgument},
	"AdminService/ListFreezes":    {allowed: readers + " neighbor"},

	"BrowseService/ListNamespaces": {allowed: anyone},
	"BrowseService/ListChildren":   {allowed: readers, request: `{"parent":"billing","pageSize":1}`},
	"BrowseService/SearchLocks":    {allowed: readers, request: `{"prefix":"billing","query":"victim"}`},
	"BrowseService/ListWaits":      {allowed: readers, request: `{"prefix":"billing"}`},
	"BrowseService/GetSession":     {allowed: anyone, request: ofSession, fails: connect.CodeNotFound}, // as if it did not exist
	"BrowseService/PreviewRevoke":  {allowed: anyone, request: ofGrant, fails: connect.CodeFailedPrecondition},
	"BrowseService/ListQuotaUsage": {allowed: "audit"},

	"ClusterService/GetStatus":          {allowed: anyone},
	"ClusterService/Diagnose":           {allowed: "monitor operate"},
	"ClusterService/ClearRollback":      {allowed: "operate"},
	"ClusterService/AwaitLeader":        {allowed: anyone},
	"ClusterService/AddMember":          {allowed: "operate", request: `{"nodeId":"$third","peerAddress":"$address"}`},
	"ClusterService/PromoteMember":      {allowed: "operate", request: `{"nodeId":"$third"}`},
	"ClusterService/TransferLeadership": {allowed: "operate", request: `{"nodeId":"$third"}`, harmless: `{"nodeId":"n1"}`},
	"ClusterService/EndGracePeriod":     {allowed: "admin"},
	"ClusterService/PromoteStandby":     {allowed: "admin", fails: connect.CodeInvalidArgument},
	"ClusterService/ReadmitMember":      {allowed: "operate", request: `{"nodeId":"absent"}`, fails: connect.CodeInvalidArgument},
	"ClusterService/RemoveMember": {
		allowed: "operate", request: `{"nodeId":"$third"}`, harmless: `{"nodeId":"absent"}`, fails: connect.CodeInvalidArgument,
	},

	"AuthService/WhoAmI":      {allowed: anyone},
	"AuthService/CheckAccess": {allowed: "admin", request: `{"action":"lock","principal":"token:other"}`},
	"AuthService/GetPolicy":   {allowed: "audit"},
	"AuthService/SetPolicy":   {allowed: "admin", request: `{"policy":{}}`, harmless: `{"policy":$policy}`},
	"AuthService/CheckPolicy": {allowed: "admin", request: `{"policy":{}}`},
	"AuthService/CreateToken": {allowed: "admin", request: `{"name":"new"}`},
	"AuthService/ListTokens":  {allowed: "audit"},
	"AuthService/RevokeToken": {allowed: "admin", request: `{"id":"$token"}`},

	"HistoryService/ListOutages": {allowed: anyone},
	"HistoryService/GetHistory":  {allowed: readers, request: `{"name":"billing/victim"}`},

	"AuditService/ListAuditRecords":    {allowed: "audit", request: `{"pageSize":1}`},
	"AuditService/GetAuditCheckpoints": {allowed: "audit"},

	"EncryptionService/GetEncryptionStatus":  {allowed: "operate"},
	"EncryptionService/RotateEncryptionKeys": {allowed: "operate"},

	"BackupService/SaveBackup": {allowed: "admin"},

	// The cluster is not sharded.
	"NamespaceService/GetDirectory":    {allowed: "monitor operate"},
	"NamespaceService/MoveNamespace":   {allowed: "admin", request: `{"namespace":"default","cluster":"west"}`, fails: connect.CodeInvalidArgument},
	"NamespaceService/AbortMove":       {allowed: "admin", request: `{"namespace":"default"}`, fails: connect.CodeInvalidArgument},
	"NamespaceService/ForgetCluster":   {allowed: "admin", request: `{"cluster":"west"}`, fails: connect.CodeInvalidArgument},
	"NamespaceService/ForceReconcile":  {allowed: "admin", request: `{"cluster":"west"}`, fails: connect.CodeInvalidArgument},
	"DirectoryService/CheckMembership": {allowed: anyone, fails: connect.CodeInvalidArgument},
	"DirectoryService/Identify":        {allowed: anyone, fails: connect.CodeInvalidArgument},
	"DirectoryService/Inspect":         {allowed: "admin", fails: connect.CodeInvalidArgument},
	"DirectoryService/Apply":           {allowed: "admin", request: `{"directory":{"clusterId":"d"},"attach":{}}`, fails: connect.CodeInvalidArgument},

	// Reflection rejects the empty request.
	"ServerReflection/ServerReflectionInfo": {allowed: anyone, fails: connect.CodeInvalidArgument},
}

// allows reports whether a role may make the request on another principal's fixture.
func (c methodCase) allows(role string) bool {
	return c.allowed != owner && (role == "admin" || slices.Contains(strings.Fields(c.allowed), role))
}

var protocols = map[string][]connecthttp.Option{
	"Connect proto":  nil,
	"Connect JSON":   {connecthttp.WithProtoJSON()},
	"gRPC proto":     {connecthttp.WithGRPC()},
	"gRPC JSON":      {connecthttp.WithGRPC(), connecthttp.WithProtoJSON()},
	"gRPC-Web proto": {connecthttp.WithGRPCWeb()},
	"gRPC-Web JSON":  {connecthttp.WithGRPCWeb(), connecthttp.WithProtoJSON()},
}

// method is an RPC that can be called without generated code.
type method struct {
	path      string
	input     protoreflect.MessageDescriptor
	streaming bool
}

var emptyMessage = (&emptypb.Empty{}).ProtoReflect().Descriptor()

// leaderForward is the only method of its package that belongs on the peer port.
var leaderForward = method{"/holdfast.directory.v1.LeaderService/Forward", emptyMessage, false}

// methodsOf returns every method of every service in a protobuf package.
func methodsOf(pkg protoreflect.FullName) (methods []method) {
	protoregistry.GlobalFiles.RangeFilesByPackage(pkg, func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			for j := range service.Methods().Len() {
				m := service.Methods().Get(j)
				methods = append(methods, method{"/" + string(service.FullName()) + "/" + string(m.Name()), m.Input(), m.IsStreamingServer()})
			}
		}
		return true
	})
	return methods
}

// clientMethods returns the methods of the client port that need a credential.
func clientMethods() []method {
	public := func(m method) bool { return m.name() == "AuthService/GetSignInOptions" }
	sharding := slices.DeleteFunc(methodsOf("holdfast.directory.v1"), func(m method) bool { return m.path == leaderForward.path })
	return append(slices.Concat(slices.DeleteFunc(methodsOf("holdfast.v1"), public), sharding),
		method{"/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", emptyMessage, true},
		method{"/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo", emptyMessage, true})
}

// name returns the method's key in methodCases.
func (m method) name() string { return m.path[strings.LastIndex(m.path, ".")+1:] }

// callError is the error of a call, with what the node's response said besides.
type callError struct {
	error
	responded bool   // the node sent a response
	challenge string // the WWW-Authenticate header
}

func (e callError) Unwrap() error { return e.error }

// call makes a request and returns its error as a callError. A stream succeeds if it delivers a message, and a
// batch if its first operation does.
func (m method) call(ctx context.Context, client connecthttp.HTTPClient, url, protocol, body string) error {
	request := dynamicpb.NewMessage(m.input)
	if body != "" {
		must(0, protojson.Unmarshal([]byte(body), request))
	}
	ctx, info := connect.NewClientContext(ctx)
	err := m.send(ctx, rpcclient.New(client, url, protocols[protocol]...), request)
	if err == nil {
		return nil
	}
	exchange, _ := connecthttp.ClientInfoForContext(ctx)
	return callError{err, exchange.ResponseStatus() != 0, info.ResponseHeader().Get("WWW-Authenticate")}
}

func (m method) send(ctx context.Context, client *connect.Client, request *dynamicpb.Message) error {
	if m.name() == "LockService/Execute" {
		var resp v1.ExecuteResponse
		if err := client.CallUnary(ctx, connect.Spec{Procedure: m.path}, request, &resp); err != nil {
			return err
		}
		return apierror.ToConnect(resp.GetResults()[0].GetError())
	}
	if !m.streaming {
		return client.CallUnary(ctx, connect.Spec{Procedure: m.path}, request, &emptypb.Empty{})
	}
	stream, err := client.CallServerStream(ctx, connect.Spec{Procedure: m.path, StreamType: connect.StreamTypeServer}, request)
	if err != nil {
		return err
	}
	defer stream.Close()
	return stream.Receive(&emptypb.Empty{})
}
