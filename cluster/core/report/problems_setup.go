package report

import (
	"clade/cluster/core/wire"
	"clade/membership"
)

// setupNotices reports what a replacement or a recovery has left unconfigured, and the notices of
// the nodes themselves.
func (w *View) setupNotices(out *Status) {
	var notices []wire.Notice
	reporters := map[wire.Notice][]*NodeStatus{}
	for i := range out.Nodes {
		x := &out.Nodes[i]
		if x.State != "up" {
			continue
		}
		said := w.heard(x.ID).Said
		if lost := w.State.Node(x.ID).LostDuties &^ said.Duties; lost != 0 {
			out.notice(nodeKey(x)+"-duties", "set each key in the node's config.toml, and restart the node; "+
				`to do without one, set it to ""`, "node %s has lost these settings with its data directory: %s",
				x.Name, enumerate(lost.Keys()))
		}
		for _, notice := range said.Notices {
			if reporters[notice] == nil {
				notices = append(notices, notice)
			}
			reporters[notice] = append(reporters[notice], x)
		}
	}
	for _, notice := range notices {
		nodes := reporters[notice]
		add := out.notice
		if notice.Problem {
			add = out.add
		}
		if notice.OfCluster {
			add(notice.Key, notice.Do, "%s", notice.What)
			continue
		}
		add(nodeKey(nodes[0])+"-"+notice.Key, notice.Do, "%s: %s", nodeNames(nodes), notice.What)
	}
	if lostJoinSecret(&w.State.Credentials) {
		out.notice("join-secret", "set it again: clade node invite --secret-file FILE",
			"clade recover has revoked the join secret, so a reinstalled machine cannot rejoin automatically")
	}
}

// lostJoinSecret is false after an operator's revocation, which leaves an expired entry.
func lostJoinSecret(c *membership.Credentials) bool {
	return len(c.JoinSecrets) > 0 && !c.JoinSecret().Reusable
}
