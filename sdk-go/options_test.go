package holdfast

import (
	"crypto/tls"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// acquireOptions pairs each option with the request field that it sets.
var acquireOptions = map[string]struct {
	opt  AcquireOption
	want *v1.AcquireRequest
}{
	"none":         {WithOwner(nil), &v1.AcquireRequest{}},
	"wait limit":   {WithWaitLimit(2 * time.Second), &v1.AcquireRequest{Wait: seconds(2)}},
	"wait limit 0": {WithWaitLimit(0), &v1.AcquireRequest{}},
	"priority":     {WithPriority(-7), &v1.AcquireRequest{Priority: -7}},
	"priority overflow": {WithPriority(1 << 40),
		&v1.AcquireRequest{Priority: 1<<31 - 1}},
	"lease":      {WithLease(3 * time.Second), &v1.AcquireRequest{Lease: seconds(3)}},
	"max hold":   {WithMaxHold(4 * time.Second), &v1.AcquireRequest{MaxHold: seconds(4)}},
	"lock delay": {WithLockDelay(5 * time.Second), &v1.AcquireRequest{LockDelay: seconds(5)}},
	"abort wait": {WithDeadlockAction(AbortWait), &v1.AcquireRequest{}},
	"release owner": {WithDeadlockAction(ReleaseOwner),
		&v1.AcquireRequest{OnDeadlock: v1.DeadlockAction_DEADLOCK_ACTION_RELEASE_OWNER}},
	"background": {InBackground(), &v1.AcquireRequest{}},
	"parents": {WithParentGrants(GrantRef{SessionID: 3, GrantID: 4}),
		&v1.AcquireRequest{Parents: []*v1.GrantRef{{SessionId: 3, GrantId: 4}}}},
	"metadata": {WithMetadata("worker-1"), &v1.AcquireRequest{Metadata: "worker-1"}},
}

func seconds(n int64) *durationpb.Duration { return &durationpb.Duration{Seconds: n} }

func TestAcquireOptionsSetRequestFields(t *testing.T) {
	for name, test := range acquireOptions {
		t.Run(name, func(t *testing.T) {
			withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
				want := proto.CloneOf(test.want)
				want.Name, want.Mode = "a", v1.Mode_MODE_SHARED
				must[*Handle](t)(c.Lock("a", WithWaitLimit(0)).Shared().Acquire(t.Context(), test.opt))
				got := f.LastOperation().GetAcquire()
				if got.GetRequestId() == 0 || got.GetOwner() == "" {
					t.Errorf("request %d of owner %q", got.GetRequestId(), got.GetOwner())
				}
				got.RequestId, got.Owner = 0, ""
				if !proto.Equal(got, want) {
					t.Errorf("got  %v\nwant %v", got, want)
				}

				must[*Detached](t)(c.AcquireDetached(t.Context(),
					c.Lock("a", WithWaitLimit(0), test.opt).Shared(),
					WithNonce("n-1"), WithDetachedTTL(6*time.Second)))
				want.Nonce, want.Ttl, want.Namespace = "n-1", seconds(6), "team-a"
				if got := f.Acquired[0]; !proto.Equal(got, want) {
					t.Errorf("got  %v\nwant %v", got, want)
				}
			}, WithNamespace("team-a"))
		})
	}
}

func TestConvertOptionsSetRequestFields(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.All(c.Lock("a"), c.Lock("b")).Acquire(t.Context()))
		id := h.GrantID()
		for _, test := range []struct {
			do   func() error
			want *v1.ConvertRequest
		}{
			{func() error {
				return h.Convert(t.Context(), "b", IntentionShared, WithWaitLimit(2*time.Second),
					WithPriority(7), WithDeadlockAction(ReleaseOwner))
			}, &v1.ConvertRequest{GrantId: id, Name: "b", Mode: v1.Mode_MODE_INTENTION_SHARED,
				Wait: seconds(2), Priority: 7,
				OnDeadlock: v1.DeadlockAction_DEADLOCK_ACTION_RELEASE_OWNER}},
			{func() error { return h.Drop(t.Context(), "b") },
				&v1.ConvertRequest{GrantId: id, Name: "b", Drop: true, Wait: seconds(24 * 60 * 60)}},
		} {
			if err := test.do(); err != nil {
				t.Fatal(err)
			}
			got := f.LastOperation().GetConvert()
			if got.GetRequestId() == 0 {
				t.Error("no request ID")
			}
			got.RequestId = 0
			if !proto.Equal(got, test.want) {
				t.Errorf("got  %v\nwant %v", got, test.want)
			}
		}
	})
}

func TestSessionOptionsSetRequestFields(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		must[uint64](t)(c.SessionID(t.Context()))
		got := f.Opened[0]
		if got.GetNonce() == "" {
			t.Error("no nonce")
		}
		got.Nonce = ""
		want := &v1.OpenSessionRequest{Namespace: "team-a", Ttl: seconds(20), Metadata: "worker-1"}
		if !proto.Equal(got, want) {
			t.Errorf("got  %v\nwant %v", got, want)
		}
	}, WithNamespace("team-a"), WithTTL(20*time.Second), WithClientMetadata("worker-1"))
}

func TestInvalidAcquireNamesTheField(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		_, foreign := c.Lock("a").Acquire(t.Context(), WithOwner(new(Client).NewOwner()))
		_, detached := c.AcquireDetached(t.Context(), c.Lock("a", WithOwner(c.NewOwner())))
		_, tooMany := c.Lock("a").Acquire(t.Context(), WithParentGrants(make([]GrantRef, maxParents+1)...))
		other := f.client(nil)
		defer other.Close(t.Context(), ReleaseLocks())
		_, parent := c.Lock("a").Acquire(t.Context(), WithParent(must[*Handle](t)(other.Lock("a").Acquire(t.Context()))))
		_, background := c.Lock("a").Acquire(t.Context(), InBackground(), WithOwner(c.NewOwner()))
		for err, field := range map[error]string{foreign: "owner", detached: "owner", tooMany: "parents", parent: "parent", background: "background"} {
			wantErr(t, err, ErrInvalidArgument)
			if asError(err).Field != field {
				t.Errorf("%v: want field %s", err, field)
			}
		}
		_, err := c.Lock("\xff").Acquire(t.Context())
		wantErr(t, err, ErrInvalidName)
		if !strings.Contains(asError(err).Hint, "EscapeSegment") {
			t.Errorf("%v: want a hint to EscapeSegment", err)
		}
	})
}

// HF-11.11
func TestTLSRejectsPlaintextEndpoints(t *testing.T) {
	for _, plaintext := range []string{"n2:7480", "http://n2:7480"} {
		_, err := New(Endpoints("https://n1:7480", plaintext), WithTLS(&tls.Config{}))
		wantErr(t, err, ErrInvalidArgument)
	}
}

// An option that means nothing to an operation does not compile there.
func TestOptionsBelongToTheirOperations(t *testing.T) {
	operations := map[string]reflect.Type{
		"acquire": reflect.TypeFor[AcquireOption](), "convert": reflect.TypeFor[ConvertOption](),
		"detached": reflect.TypeFor[DetachedOption](), "renew": reflect.TypeFor[RenewOption](),
		"list": reflect.TypeFor[ListOption](), "read": reflect.TypeFor[ReadOption](), "watch": reflect.TypeFor[WatchOption](),
	}
	for want, constructors := range map[string][]any{
		"acquire":                  {WithOwner, WithParent, InBackground, WithNotifyContention},
		"acquire detached":         {WithMaxHold, WithLockDelay, WithMetadata, WithParentGrants},
		"acquire convert detached": {WithWaitLimit, WithPriority, WithDeadlockAction},
		"acquire detached renew":   {WithLease, WithMinHold},
		"detached":                 {WithDetachedTTL, WithNonce},
		"list":                     {PageSize},
		"list read":                {Stale},
		"watch":                    {FromCursor},
	} {
		for i, constructor := range constructors {
			got := slices.DeleteFunc(slices.Sorted(maps.Keys(operations)), func(name string) bool {
				return !reflect.TypeOf(constructor).Out(0).AssignableTo(operations[name])
			})
			if strings.Join(got, " ") != want {
				t.Errorf("option %d of %q is accepted by %v", i, want, got)
			}
		}
	}
	if _, ok := reflect.TypeFor[*Semaphore]().MethodByName("Shared"); ok {
		t.Error("a semaphore has a mode")
	}
}
