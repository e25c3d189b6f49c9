package daemon

import (
	"cmp"
	"fmt"
	"net"
	"slices"

	"clade/cluster/core/report"
	"clade/cluster/local/config"
	"clade/cluster/local/datadir"
	"clade/cluster/mesh"
	"clade/cluster/refusal"
)

// localProblems lists problems that only this node's process knows. These are causes; their effects are in
// report.Status. Call it in the core's goroutine.
func (r *Runtime) localProblems() []report.Problem {
	return slices.Concat(r.peers.problems(r.replaceAdvice()), r.disks.Problems(),
		r.san.Problems(func(path int) string { return report.PathKey(r.id.Node, path) }))
}

// localNotices lists the notices that only this node knows. Call it in the core's goroutine.
func (r *Runtime) localNotices() []report.Problem {
	return slices.Concat(adminNotices(&r.cfg), r.copies.problems(), configNotices(&r.cfg), r.san.Notices(),
		r.peers.obsoleteNotices(), r.storageNotices())
}

// copied returns the error with which this process ends if its peers take it for a copy of the node. Without any connections it is the copy, and must
// not be restarted. Otherwise it may be the real node, which its service manager restarts.
func copied(x mesh.Copied) error {
	if x.Connected {
		return x.Why
	}
	return refusal.New(adviceOn(x.Why), "%s", x.Why.What)
}

// adviceOn returns what to do when a peer refuses this node.
func adviceOn(why mesh.Reason) string {
	return cmp.Or(why.Next, "check that each node has its own data directory and cluster address")
}

// adminNotices reports admin addresses that let other machines command the cluster, or be overheard.
func adminNotices(c *config.Config) (out []report.Problem) {
	chosen := report.Alerting{Quiet: report.QuietChoice}
	if c.Plain {
		out = append(out, report.Problem{Key: "plain", What: "this node does not encrypt connections to nodes that also have plain = true in config.toml",
			Do:       "remove plain from config.toml, unless the cluster network is a cable between two hosts",
			Alerting: chosen})
	}
	if at := c.Admin.TCP; at != "" && !loopback(at) {
		out = append(out, report.Problem{Key: "admin-tcp", Alerting: chosen,
			What: fmt.Sprintf("anyone who can reach %s can read this cluster's status, without a token", at),
			Do: "in [admin] of config.toml, replace tcp with https; " +
				"programs then need a token: clade token create NAME --role admin"})
	}
	return out
}

// loopback reports whether only this machine reaches an address.
func loopback(at string) bool {
	host, _, err := net.SplitHostPort(at)
	ip := net.ParseIP(host)
	return err == nil && (host == "localhost" || (ip != nil && ip.IsLoopback()))
}

// configNotices reports ambiguous lines of config.toml.
func configNotices(c *config.Config) (out []report.Problem) {
	for i, note := range c.Notes {
		out = append(out, report.Problem{Key: fmt.Sprintf("config-%d", i),
			What:     datadir.ConfigFile + " of this node: " + note,
			Do:       "correct it, then restart this node: systemctl restart clade",
			Alerting: report.Alerting{Quiet: report.QuietInfo}})
	}
	return out
}
