package page

import (
	"fmt"
	"slices"
	"testing"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/integration/lab"
)

// withReplication has links that work, lag, and need an operator.
func withReplication(s *report.LocalStatus) {
	large(s)
	s.Health = "degraded"
	s.Peers = []api.Peer{
		{Name: "dr", State: api.PeerConnected, CapacityBytes: 20 << 40, UsedBytes: 3 << 40, MBps: 50,
			Slots: &api.SlotRange{First: 20, Last: 39}},
		{Name: markup, State: api.PeerUnreachable, Message: markup}}
	for i, r := range []api.Replication{
		{Role: api.RolePrimary, Peer: "dr", State: api.ReplicationIdle, LagSeconds: 41},
		{Role: api.RoleReplica, Peer: "dr", State: api.ReplicationReceiving, LagSeconds: 7500,
			Transfer: &api.Transfer{Full: true, DoneBytes: 150 << 30, TotalBytes: 600 << 30}},
		{Role: api.RolePrimary, Peer: markup, State: api.ReplicationSplitBrain, LagSeconds: -900, Message: markup},
	} {
		r.PeerVolume, r.IntervalSeconds, r.AlertSeconds, r.Points = "e9.20", 60, 180, 31
		r.Retention = api.Retention{Hourly: 24, Daily: 7}
		s.Volumes[i].Replication = &r
	}
	member := &s.Volumes[1]
	member.Group, member.Replication.Group = "vm", "vm"
	s.Groups = []api.Group{{ID: 1, Name: "vm", Health: "healthy", Volumes: []string{member.Name},
		VolumeIDs: []uint64{uint64(member.ID)}, Replication: member.Replication}}
	s.Problems = []report.Problem{{Key: "replication-2", What: "the replication lag of e7.2 is 2h5m",
		Do: "watch its progress: clade replication status; to end it: clade replication stop --group vm"},
		{Key: "replication-3", What: "e7.3 is in a split brain", Do: "to discard it: clade replication resync e7.3"}}
}

func testReplicationStates(t *testing.T, b *browser) {
	b.openAsAdmin(t, serveRecorded(t, withReplication, working))
	b.visit(t, "replication")
	b.shows(t, "#links .badge", "idle", "receiving", "split brain")
	b.shows(t, "#links td:nth-child(5)", "41s", "2h5m", "unknown")
	b.shows(t, "#links td > span.bad:not(.badge)", "2h5m")
	b.shows(t, "#peers td b", "dr", markup)
	b.shows(t, "#problems .what", "the replication lag of e7.2 is 2h5m", "e7.3 is in a split brain")
	for label, sent := range map[string]string{"Stop replication": "DELETE /v1/groups/vm/replication?dry_run",
		"Resync": "POST /v1/volumes/id:3/replication/resync?dry_run"} {
		b.begin(t, "#problems", label)
		b.holds(t, fmt.Sprintf(`document.querySelector("#dialog-error").textContent.includes(%q)`, sent))
		b.click(t, "#dialog .buttons .plain")
	}
	b.visit(t, "volumes/e7.2")
	b.counts(t, "#problems .what", 1)
	b.shows(t, "#replication .progress p", "full transfer: 150 of 600 GiB")
	b.shows(t, "#replication [data-action]", "Settings", "Stop") // no promotion while the primary is in use
	b.counts(t, "#snapshots [data-action='Roll back']", 0)
	b.visit(t, "volumes/e7.3")
	b.shows(t, "#replication .warning", markup)
	b.visit(t, "groups/vm")
	b.shows(t, "#group .title", "vm")
	b.shows(t, "#replication .badge", "receiving")
}

// testReplication pairs two clusters, replicates a volume and switches over, all in the browser.
func testReplication(t *testing.T, b *browser) {
	dr, _ := openConsole(t, b, lab.Spec{Name: "dr", Shelf: 9, Nodes: 1, Layout: "1+0", Slots: -1})
	dr.useToken(t)
	prod, _ := openConsole(t, b, lab.Spec{Name: "prod", Nodes: 1, Layout: "1+0"})
	prod.useToken(t)
	link := func(c *console, what string, is func(*api.Replication) bool) {
		t.Helper()
		c.until(t, what, func(s *report.LocalStatus) bool {
			return len(s.Volumes) == 1 && s.Volumes[0].Replication != nil && is(s.Volumes[0].Replication)
		})
	}

	b.visit(t, "replication")
	b.begin(t, "#peers", "Invite")
	b.submit(t)
	var token string
	b.visibleTexts(t, "#dialog-text code", func(texts []string) bool {
		if len(texts) == 1 {
			token = texts[0]
		}
		return token != ""
	})
	picture(t, b, "real-invitation")
	b.finish(t)
	dr.enter(t)
	b.visit(t, "replication")
	b.begin(t, "#peers", "Add peer", "token", token, "capacity", "256MiB", "slots", "20-39")
	b.finish(t)
	b.begin(t, "#peers", "Limits", "mbps", "80")
	b.finish(t)
	dr.until(t, "prod is a peer", func(s *report.LocalStatus) bool {
		return slices.ContainsFunc(s.Peers, func(p api.Peer) bool { return p.MBps == 80 && p.CapacityBytes == 256<<20 })
	})
	dr.submitUntouched(t)

	prod.enter(t)
	b.visit(t, "volumes/e7.1")
	b.begin(t, "#volume", "Replicate", "peer", "dr", "hourly", "3")
	b.finish(t)
	link(dr, "the replica has a point", func(r *api.Replication) bool {
		return r.Points > 0 && r.Retention.Hourly == 3
	})
	b.begin(t, "#replication", "Settings", "every", "30")
	b.finish(t)
	link(prod, "the interval is set", func(r *api.Replication) bool { return r.IntervalSeconds == 30 })
	prod.submitUntouched(t)
	b.begin(t, "#replication", "Sync now")
	b.finish(t)
	picture(t, b, "real-primary")
	b.begin(t, "#replication", "Demote")
	b.confirm(t, "demoted", "vol1")

	dr.enter(t)
	b.visit(t, "volumes/e9.20")
	b.begin(t, "#replication", "Promote")
	b.finish(t)
	link(dr, "it is primary", func(r *api.Replication) bool { return r.Role == api.RolePrimary })
	name := dr.until(t, "it answers", func(*report.LocalStatus) bool { return true }).Volumes[0].Name
	b.begin(t, "#replication", "Stop")
	b.confirm(t, "e9.20", name)
	b.visit(t, "replication")
	b.counts(t, "#links tbody tr", 0)
	b.begin(t, "#peers", "Remove")
	b.confirm(t, "prod", "prod")
	dr.until(t, "the peer is gone", func(s *report.LocalStatus) bool { return len(s.Peers) == 0 })
}
