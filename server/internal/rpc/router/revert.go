package router

import (
	"cmp"
	"context"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	"golang.org/x/time/rate"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

const maxRememberedDeadlines = 1 << 15

// revertCheck refuses a session whose client knows more of it than the lock table does (HF-10.15). Every command
// extends its session's deadline, so a table that has lost one has an earlier deadline than the client:
//
//	at 1 s, a session with a TTL of 30 s is renewed    deadline 31 s    the disk is copied
//	at 5 s, it acquires a lock                         deadline 35 s    the disk is reverted to the copy
//	at 2 s, the client renews and names 35 s           deadline 31 s    refused, so the client drops its lock
//
// It is safe for concurrent use.
type revertCheck struct {
	router *Router
	// issued has the deadlines that this process has reported. It spares most calls the table's mutex.
	issued   *lru.Cache[lockcmd.SessionID, lockcmd.Millis]
	warnings rate.Sometimes
}

func newRevertCheck(r *Router) *revertCheck {
	issued, _ := lru.New[lockcmd.SessionID, lockcmd.Millis](maxRememberedDeadlines) // only a size below 1 fails
	return &revertCheck{router: r, issued: issued, warnings: rate.Sometimes{Interval: time.Minute}}
}

// check must run on the leader before it proposes the commands of a call, which would extend the deadline.
func (c *revertCheck) check(ctx context.Context, call *peerv1.Call, command lockcmd.Command) *v1.Error {
	known := cmp.Or(call.GetExecute().GetKnownDeadlineMs(), call.GetRenewSession().GetKnownDeadlineMs())
	if known == 0 {
		return nil
	}
	session := command.Subject().Session
	if issued, _ := c.issued.Peek(session); known <= issued || !c.tableIsBehind(command, known) {
		return nil
	}
	// This node may have been deposed, and lack what its successor has committed.
	if err := c.router.WaitLinearizable(ctx); err != nil || !c.tableIsBehind(command, known) {
		return err
	}
	c.warnings.Do(func() {
		c.router.Logger.Warn("refusing a session whose client names a deadline that this cluster lacks; its disks may have been reverted",
			"session", session)
	})
	refusal := apierror.New(apierror.SessionNotFound, session)
	refusal.Message += ": the cluster has lost some of its commands, as after a disk was reverted"
	return refusal
}

// tableIsBehind reports whether the sender of a command has a live session whose deadline is before known.
func (c *revertCheck) tableIsBehind(command lockcmd.Command, known lockcmd.Millis) (behind bool) {
	principal, _ := command.Sender()
	c.router.View(func(t locktable.Table) {
		s, alive := view.Session(t, command.Subject().Session)
		behind = alive && s.Principal == principal && !s.Implicit && s.Deadline < known
	})
	return behind
}

// remember records the deadline in the reply to a batch or a renewal.
func (c *revertCheck) remember(command lockcmd.Command, reply *peerv1.Reply) {
	if deadline := cmp.Or(reply.GetExecute().GetDeadlines(), reply.GetRenewSession().GetDeadlines()).GetSessionMs(); deadline != 0 {
		c.issued.Add(command.Subject().Session, deadline)
	}
}
