package logcodec

import (
	"slices"

	"google.golang.org/protobuf/proto"

	logv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/log/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/policy/policyproto"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

// sender is the identity of the previous command in an entry. The log stores an identity only where
// it changes, and the decoded commands share its strings.
type sender struct {
	principal string
	groups    []string
}

func (e *encoder) writeSender(m *logv1.Command, c lockcmd.Command) {
	principal, groups := c.Sender()
	if principal == e.sender.principal && slices.Equal(groups, e.sender.groups) {
		return
	}
	e.sender = sender{principal, groups}
	m.Principal = proto.String(e.str(principal))
	for _, group := range groups {
		m.Groups = append(m.Groups, e.str(group))
	}
}

func (d *Decoder) readSender(m *logv1.Command) (principal string, groups []string) {
	if m.Principal != nil {
		d.sender = sender{d.str(*m.Principal), m.Groups}
		for _, group := range m.Groups {
			d.str(group)
		}
	}
	return d.sender.principal, d.sender.groups
}

func (e *encoder) policy(document policy.Document) []byte {
	data, err := proto.Marshal(policyproto.ToProto(document))
	if err != nil {
		e.err = err
	}
	return data
}

func (d *Decoder) policy(data []byte) policy.Document {
	var m v1.Policy
	if err := proto.Unmarshal(data, &m); err != nil {
		d.err = datadir.Corruptionf("malformed policy: %w", err)
	}
	return policyproto.FromProto(&m)
}

func (d *Decoder) tokenHash(data []byte) (hash [32]byte) {
	if len(data) != len(hash) {
		d.err = datadir.Corruptionf("malformed entry: token hash has %d bytes", len(data))
	}
	copy(hash[:], data)
	return hash
}
