package daemon

import (
	"slices"

	"clade/cluster/core/wire"
)

// SetNotice makes the status of all nodes show a notice about this node. It replaces the notice
// with the same key; an empty text only removes that. Every heartbeat carries it, so keep it short.
func (r *Runtime) SetNotice(key, what, do string) {
	r.setNotice(wire.Notice{Key: key, What: what, Do: do})
}

// SetClusterNotice is SetNotice for a notice about the cluster. It is shown while any node has it.
// All nodes must use the same text for a key.
func (r *Runtime) SetClusterNotice(key, what, do string) {
	r.setNotice(wire.Notice{Key: key, What: what, Do: do, OfCluster: true})
}

func (r *Runtime) setNotice(notice wire.Notice) {
	r.inbox.Put(func() {
		m := r.node.Machine()
		m.Notices = slices.DeleteFunc(slices.Clone(m.Notices), func(n wire.Notice) bool { return n.Key == notice.Key })
		if notice.What != "" {
			m.Notices = append(m.Notices, notice)
		}
	})
}
