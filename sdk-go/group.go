package holdfast

import (
	"context"
	"fmt"
	"strconv"
	"strings"
)

const maxPartitions = 4096

// Group divides numbered partitions among the processes that run it, whichever SDK they use (HF-11.42). Each member holds a
// permit of NAME/members, and partition i is the exclusive lock NAME/parts/i. A Group is immutable and safe for
// concurrent use.
type Group struct {
	c          *Client
	name       string
	partitions int
	member     string
}

// GroupOption configures a [Group].
type GroupOption func(*Group)

// WithMember sets the text that lock listings show as the owner of this member's partitions. The default names
// the program, host and process.
func WithMember(text string) GroupOption { return func(g *Group) { g.member = text } }

// Group returns the group with the given name. All members must specify the same number of partitions, from 1
// to 4,096.
func (c *Client) Group(name string, partitions int, opts ...GroupOption) *Group {
	g := &Group{c: c, name: name, partitions: partitions, member: defaultMetadata()}
	for _, opt := range opts {
		opt(g)
	}
	return g
}

// Run joins the group, and calls fn in a new goroutine for each partition, from 0, that this member comes to
// own. Shares differ by at most one. They are adjusted once the membership has been unchanged for 1s, or after
// 10s. If there are more members than partitions, the surplus ones stand by. Each call is a separate member (HF-11.43).
//
// The context of fn is cancelled when the partition must move, its lock is lost, an operator requests its
// release, ctx is done or Close is called. The lock is released only after fn has returned, but after a loss
// another member may already own it, so fence writes with the handle's token. fn must not release the handle.
//
// If fn returns nil, the member keeps the partition without calling fn again. If fn returns an error, the member
// stops its other partitions and leaves, and Run returns that error. After the cancellation of its context or the
// loss of its lock, the error is only logged (HF-11.44).
//
// Otherwise Run blocks until ctx is done, and returns an error that matches ctx.Err(). A member whose permit is
// lost or requested back stops all its partitions and joins again. Run retries and returns the same failures as
// [Election.Lead]; [ErrPermitsMismatch] means that the other members specify another number of partitions.
func (g *Group) Run(ctx context.Context, fn func(ctx context.Context, partition int, h *Handle) error) error {
	if g.partitions < 1 || g.partitions > maxPartitions {
		return &Error{Reason: ErrInvalidArgument, Field: "partitions", Limit: "1 to 4096",
			Message: fmt.Sprintf("partitions: %d is not between 1 and %d", g.partitions, maxPartitions)}
	}
	permit := g.c.Semaphore(g.membersName(), g.partitions, WithMetadata(g.member))
	return permit.campaign(ctx, g.c.log.With("group", g.name), func(ctx context.Context, h *Handle) (bool, error) {
		return newMember(g, h, fn).run(ctx)
	})
}

func (g *Group) membersName() string { return g.name + "/members" }

func (g *Group) partsName() string { return g.name + "/parts" }

func (g *Group) partitionName(partition int) string {
	return g.partsName() + "/" + strconv.Itoa(partition)
}

// partitionOf is the inverse of partitionName. ok is false for any other name.
func (g *Group) partitionOf(name string) (partition int, ok bool) {
	partition, err := strconv.Atoi(name[strings.LastIndexByte(name, '/')+1:])
	return partition, err == nil && partition >= 0 && partition < g.partitions && name == g.partitionName(partition)
}
