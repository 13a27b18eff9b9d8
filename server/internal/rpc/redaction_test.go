package rpc

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/redact"
)

// unredactedFields lists the text that package redact leaves in responses, by the reason why that is
// safe. An entry matches the end of a field's path.
var unredactedFields = map[string][]string{
	"any caller may see it": {
		"ClusterRef.cluster_id", "ClusterRef.leader", "ClusterRef.preferred_endpoint",
		"GetStatusResponse.node_id", "GetStatusResponse.leader_id",
		"Member.node_id", "Member.client_url", "EventsResponse.cursor", "WatchLocksResponse.cursor",
		"Member.name", "OidcSignIn.provider", "OidcSignIn.issuer", "OidcSignIn.client_id", "OidcSignIn.scopes",
	},
	"the handler requires the monitor action": {"DiagnoseResponse.node_id", "Finding.check", "Finding.message", "Finding.remedy"},
	"it identifies no lock or owner": {
		"GetHistoryResponse.node_id", "GetHistoryResponse.next_page_token", "HistoryInterval.result", "ListWaitsResponse.next_page_token",
	},
	"it describes the caller": {
		"WhoAmIResponse.principal", "WhoAmIResponse.groups", "WhoAmIResponse.method", "CheckAccessResponse.role",
		"WhoAmIResponse.roles Role.name", "Role.rules Rule.actions", "Role.rules Rule.namespace", "Role.rules Rule.prefix",
		"WhoAmIResponse.roles Role.subjects", // never set; see policy.Access.Roles
	},
	"it concerns the caller's own request or grant": {
		"AcquireResponse.grant Grant.claims Claim.name", "ConvertResponse.grant Grant.claims Claim.name",
		"RenewResponse.grant Grant.claims Claim.name", "CancelResponse.grant Grant.claims Claim.name",
		"EventsResponse.grant Grant.claims Claim.name",
		"AcquireResponse.grant Grant.release_requested ReleaseNotice.reason",
		"ConvertResponse.grant Grant.release_requested ReleaseNotice.reason",
		"RenewResponse.grant Grant.release_requested ReleaseNotice.reason",
		"CancelResponse.grant Grant.release_requested ReleaseNotice.reason",
		"EventsResponse.grant Grant.release_requested ReleaseNotice.reason",
		"AcquireResponse.detail", "ConvertResponse.detail", "EventsResponse.detail",
		"Error.message", "Error.field", "Error.limit", "Error.hint", "Error.leader",
		"NamespaceHome.namespace", "NamespaceHome.cluster", "NamespaceHome.cluster_id", "NamespaceHome.endpoints",
	},
	"the handler returns only visible locks": {
		"Lock.name", "Tombstone.principal", "ListLocksResponse.next_page_token",
		"Lock.holders Holder.owner", "Lock.holders Holder.principal", "Lock.holders Holder.session_metadata",
		"Lock.waiters Waiter.owner", "Lock.waiters Waiter.principal", "Lock.waiters Waiter.session_metadata",
		"LockSummary.name", "ListChildrenResponse.next_page_token", "SearchLocksResponse.next_page_token",
		"NamespaceInfo.name", "ListNamespacesResponse.next_page_token",
	},
	"the handler returns only grants and waits with a visible claim or session": {
		"LockSummary.oldest_holder Holder.owner", "LockSummary.oldest_holder Holder.principal", "LockSummary.oldest_holder Holder.session_metadata",
		"HeldGrant.holder Holder.owner", "HeldGrant.holder Holder.principal", "HeldGrant.holder Holder.session_metadata",
		"Wait.waiter Waiter.owner", "Wait.waiter Waiter.principal", "Wait.waiter Waiter.session_metadata",
		"PredictedOutcome.waiter Waiter.owner", "PredictedOutcome.waiter Waiter.principal", "PredictedOutcome.waiter Waiter.session_metadata",
	},
	"package lockorder reports only classes whose names are all visible": {
		"LockDependency.held_class", "LockDependency.requested_class", "LockDependency.held Claim.name",
		"LockDependency.requested Claim.name", "LockDependency.principal", "LockDependency.session_metadata",
	},
	"package stats reports only visible locks, and clears the metadata of grants with hidden claims": {
		"GetStatsResponse.node_id", "LockStats.namespace", "LockStats.name", "HolderStats.namespace", "HolderStats.name",
		"HolderStats.principal", "HolderStats.session_metadata", "HolderStats.owner", "HolderStats.metadata",
	},
	"the caller may revoke, and therefore read, every claim": {
		"RequestReleaseResponse.grant Grant.claims Claim.name", "RequestReleaseResponse.grant Grant.release_requested ReleaseNotice.reason",
	},
	"the handler returns only freezes that affect a visible lock":  {"Freeze.prefix", "Freeze.reason", "Freeze.principal"},
	"the caller owns the session, or may read its whole namespace": {"SessionInfo.matched_metadata"},
	"the handler returns only visible sessions": {
		"GetSessionResponse.detail",
		"SessionInfo.namespace", "SessionInfo.metadata", "SessionInfo.principal", "ListSessionsResponse.next_page_token",
	},
}

// HF-15.8: the test sets each text field of each response to its own path, and redacts the response for
// a caller without any access. Methods that require a cluster action are not redacted.
func TestEveryResponseFieldIsClassified(t *testing.T) {
	var remaining []string
	for name, method := range apiMethods() {
		if permissions["/holdfast.v1."+name].action != 0 {
			continue
		}
		messageType, err := protoregistry.GlobalTypes.FindMessageByName(method.Output().FullName())
		if err != nil {
			t.Fatal(err)
		}
		for variant := range messageVariants {
			response := messageType.New()
			fillWithPaths(response, "", variant)
			remaining = append(remaining, pathPattern.FindAllString(prototext.Format(redactAll(response.Interface())), -1)...)
		}
	}
	for _, fields := range unredactedFields {
		for _, field := range fields {
			before := len(remaining)
			remaining = slices.DeleteFunc(remaining, func(path string) bool { return strings.HasSuffix(path, " "+field+">") })
			if len(remaining) == before {
				t.Errorf("%s does not appear in any redacted response; remove it from unredactedFields", field)
			}
		}
	}
	slices.Sort(remaining)
	for _, path := range slices.Compact(remaining) {
		t.Errorf("%s must be cleared by package redact, or listed in unredactedFields", path)
	}
}

// messageVariants exceeds the number of cases in any oneof.
const messageVariants = 16

var pathPattern = regexp.MustCompile(`< [^>]+>`)

// redactAll redacts a response in the form in which the server does.
func redactAll(response proto.Message) proto.Message {
	switch r := response.(type) {
	case *v1.GetStatusResponse:
		return redact.Status(r)
	case *v1.GetHistoryResponse:
		redact.Filter{Access: &policy.Access{}}.HistoryInterval(r.GetIntervals()[0], func(int) bool { return true })
	case *v1.ExecuteResponse:
		response = &peerv1.Reply{Reply: &peerv1.Reply_Execute{Execute: r}}
	case *v1.AcquireResponse:
		response = &v1.OperationResult{Result: &v1.OperationResult_Acquire{Acquire: r}}
	case *v1.ConvertResponse:
		response = &v1.OperationResult{Result: &v1.OperationResult_Convert{Convert: r}}
	case *v1.CancelResponse:
		result := &v1.OperationResult{Result: &v1.OperationResult_Cancel{Cancel: r}}
		response = &peerv1.Reply{Reply: &peerv1.Reply_Operation{Operation: result}}
	}
	redact.Filter{Access: &policy.Access{}, Namespace: "default"}.Response(response)
	return response
}

// fillWithPaths sets every text field in and below m. variant selects the case of each oneof.
func fillWithPaths(m protoreflect.Message, parent string, variant int) {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		if oneof := field.ContainingOneof(); oneof != nil && oneof.Fields().Get(variant%oneof.Fields().Len()) != field {
			continue
		}
		path := parent + " " + strings.TrimPrefix(string(field.FullName()), "holdfast.v1.")
		value := m.NewField(field)
		if field.IsList() {
			value = value.List().NewElement()
		}
		switch field.Kind() {
		case protoreflect.StringKind:
			value = protoreflect.ValueOfString("<" + path + ">")
		case protoreflect.BytesKind:
			value = protoreflect.ValueOfBytes([]byte("<" + path + ">"))
		case protoreflect.MessageKind:
			fillWithPaths(value.Message(), path, variant) // panics on a map, which no response has yet
		}
		if field.IsList() {
			m.Mutable(field).List().Append(value)
		} else {
			m.Set(field, value)
		}
	}
}
