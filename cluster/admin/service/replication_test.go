package service

import (
	"cmp"
	"context"
	"strings"
	"testing"

	"clade/cluster/api"
)

// run executes a command such as "promote force before=1h", for ref or, with "site", for the peer.
func (f *fakeSite) run(ctx context.Context, command string, ref Ref, dryRun bool) (any, error) {
	command, before, _ := strings.Cut(command, " before=")
	command, force := strings.CutSuffix(command, " force")
	demote := api.DemoteOptions{DryRun: dryRun, Force: force}
	promote := api.PromoteOptions{DryRun: dryRun, Force: force, Before: before}
	switch r := f.service.Replication; command {
	case "stop":
		return r.Stop(ctx, ref, api.ActionOptions{DryRun: dryRun})
	case "demote":
		return r.Demote(ctx, ref, demote)
	case "promote":
		return r.Promote(ctx, ref, promote)
	case "resync":
		return r.Resync(ctx, ref, demote)
	case "site demote":
		return f.site().Demote(ctx, "prod", demote)
	case "site promote":
		return f.site().Promote(ctx, "prod", promote)
	case "site resync":
		return f.site().Resync(ctx, "prod", demote)
	}
	panic(command)
}

// both expects the same text of a command and of its dry run, which must change nothing.
func (f *fakeSite) both(t *testing.T, command string, ref Ref, changes, text string) {
	t.Helper()
	result, err := f.run(t.Context(), command, ref, true)
	f.expect(t, "", text, result, err)
	result, err = f.run(t.Context(), command, ref, false)
	f.expect(t, changes, text, result, err)
}

type decision struct {
	command       string
	link          api.Replication
	given         given
	changes, text string
}

func checkDecisions(t *testing.T, cases []decision) {
	for _, c := range cases {
		forVolumeAndGroup(t, c.command, func(t *testing.T, f *fakeSite, add adder) {
			ref := add("db", c.link)
			c.given.apply(f)
			f.both(t, c.command, ref, c.changes, c.text)
		})
	}
}

func TestVolumesAndGroupsHaveTheSameGuards(t *testing.T) {
	checkDecisions(t, []decision{
		{"stop", primary(idle), nil, "stop db", "keeps its data"},
		{"stop", replica(idle), given{unserved}, "stop db", "no longer updated"},
		{"demote", api.Replication{}, nil, "", "^not_found.*is not replicated"},
		{"demote", primary(idle), nil, "demote db", "To complete the switchover"},
		{"demote", replica(idle), nil, "", "already the replica"},
		{"demote", primary(idle), given{stalled}, "demote db", "is stalled"},
		{"demote", primary(idle), given{mounted}, "", "^in_use.*umount"},
		{"demote", primary(idle), given{mounted, refusing}, "", "the peer objects"},
		{"demote force", primary(idle), given{mounted}, "demote db", "in use by h1"},
		{"demote", primary(idle), given{unserved}, "", "^no_answer.*is not served"},
		{"resync", primary(split), given{mounted}, "", "^in_use"},
		{"resync", primary(split), given{mounted, refusing}, "", "the peer objects"},
		{"resync force", primary(split), given{mounted}, "resync db", `\["e7.1(, e7.2)? may still be[^"]*"(]|,"Bef)`},
		{"promote", replica(idle), nil, "promote db", "No writes were lost"},
		{"promote", replica(idle), given{refusing}, "", "the peer objects"},
		{"promote", primary(split), nil, "", "may lack writes"},
		{"promote force", replica(idle), nil, "promote db", "Later writes.*schedule (e7.1|db) --hourly 24"},
		{"promote force", replica(idle), given{failingBack}, "promote db", "diverged-1 keeps"},
		{"promote before=1h", replica(idle), given{attacked}, "", "^invalid.*needs force"},
		{"promote force before=1h", replica(idle), given{attacked}, "promote@good db", "is 2h old"},
		{"promote force before=4h", replica(idle), given{attacked}, "", "^not_found.*--at older"},
		{"promote force before=2100-01-01", replica(idle), given{attacked}, "", "^invalid.*future"},
		{"promote force before=1h", primary(idle), given{attacked}, "", "^conflict.*already primary"},
	})
}

func TestTheGuardsOfASite(t *testing.T) {
	diverged := primary(api.ReplicationNeedsResync)
	damaged := diverged
	damaged.Damaged = true
	reserved := func(f *fakeSite) { f.status.Cluster.Volumes[0].Reservation = &api.Reservation{} }
	scratch := func(f *fakeSite) { f.volume("scratch", api.Replication{}) }
	checkDecisions(t, []decision{
		{"site demote", api.Replication{}, nil, "", "^not_found.*no volume is replicated"},
		{"site demote", primary(idle), given{scratch}, "demote db", "stay at this site: scratch.*promote --peer dr"},
		{"site demote", primary(idle), given{stalled}, "", `"error":"it stays primary.*is stalled`},
		{"site demote", primary(idle), given{reserved}, "demote db", "reservation of volume .* is cleared"},
		{"site demote force", primary(idle), given{stalled}, "demote db", "is stalled"},
		{"site demote", primary(stopped), nil, "", `"error":"it stays primary`},
		{"site demote force", primary(split), nil, "", `"error":"both sides are primary`},
		{"site promote", primary(idle), nil, "", "already the primary"},
		{"site promote", primary(split), nil, "", `"error":.*diverged`},
		{"site promote", diverged, nil, "", `"error":.*diverged`},
		{"site promote", damaged, nil, "", "already the primary"},
		{"site promote", replica(idle), given{refusing}, "", `"error":"the peer objects`},
		{"site promote", replica(idle), given{refusing, justEnded}, "", `"skipped"`},
		{"site promote", replica(stopped), nil, "", `"skipped"`},
		{"site promote force", primary(split), nil, "", "already the primary"},
		{"site promote force", replica(idle), nil, "promote db", "have no snapshot schedule.*resync --peer dr"},
		{"site promote force", replica(idle), given{failingBack}, "promote db", `"summary":.*diverged-1 keeps`},
		{"site promote force before=1h", primary(idle), nil, "", `"skipped":"it is already primary`},
		{"site resync", primary(split), nil, "resync db", "a replica"},
		{"site resync force", primary(split), given{mounted}, "resync db", `"summary":"[^"]* e7.1(, e7.2)? may still`},
		{"site resync", primary(idle), nil, "resync db", "a replica"},
		{"site resync force", primary(idle), given{refusing}, "", `"skipped":"the peer objects`},
		{"site resync force", primary(api.ReplicationUnreachable), given{refusing}, "", `"error"`},
		{"site resync", replica(idle), nil, "", "already the replica"},
		{"site resync", replica(api.ReplicationNeedsResync), nil, "", `"skipped":.*clade replication resync`},
	})
}

// The site has an abandoned replica of db, its successor, and the replica of a volume that was
// deleted a day ago.
func TestAFailoverOpensNoAbandonedReplica(t *testing.T) {
	removed := (*fakeSite).removePeer
	revoked := func(f *fakeSite) { f.status.Cluster.Peers[0].Revoked = true }
	promoted := func(f *fakeSite) {
		for i, v := range f.status.Cluster.Volumes {
			if !strings.HasPrefix(v.Name, "db") {
				f.status.Cluster.Volumes[i].Replication = nil
			}
		}
	}
	for _, c := range []decision{
		{"site promote", replica(idle), nil, "promote prod-db", ""},
		{"site promote force", replica(api.ReplicationUnreachable), nil, "promote prod-db", ""},
		{"site promote force", replica(idle), given{removed}, "promote prod-db", ""},
		{"site promote force before=1h", replica(idle), given{removed, attacked}, "promote@good prod-db", ""},
		{"promote force", replica(idle), nil, "", "^conflict"},
		// An intruder has stopped all links.
		{"site promote force", replica(stopped), nil, "", ""},
		{"site promote force before=1h", replica(stopped), given{attacked}, "promote@good prod-db", ""},
		{"site promote force", replica(stopped), given{revoked}, "promote gone, promote prod-db", ""},
		{"site promote force", replica(stopped), given{removed}, "promote gone, promote prod-db", ""},
		{"site promote force", replica(stopped), given{removed, promoted}, "", ""},
	} {
		forVolumeAndGroup(t, c.command, func(t *testing.T, f *fakeSite, add adder) {
			old := replica(stopped)
			old.LagSeconds = 86400
			ref := add("db", old)
			add("gone", old)
			c.link.PeerName = "db"
			add("prod-db", c.link)
			c.given.apply(f)
			f.both(t, c.command, ref, c.changes, c.text+`.*prod-db\)? is a newer replica`)
		})
	}
}

func TestStartingReplicationAgain(t *testing.T) {
	for _, c := range []struct {
		link          api.Replication
		spec          api.ReplicationSpec
		given         given
		changes, text string
	}{
		{link: primary(idle), text: `"role":"primary"`},
		{link: primary(stopped), changes: "start db, stop db"},
		{link: primary(idle), given: given{justEnded}, changes: "start db, stop db"},
		{link: replica(stopped), text: "^exists.*is a replica"},
		{link: primary(idle), spec: api.ReplicationSpec{IntervalSeconds: 600}, text: "^exists.*replication set"},
		{spec: api.ReplicationSpec{Peer: "other"}, text: "^not_found.*the peers are: prod"},
		{spec: api.ReplicationSpec{IntervalSeconds: 9}, text: "^invalid"},
		{spec: api.ReplicationSpec{IntervalSeconds: 25 * 3600}, text: "^invalid"},
		{spec: api.ReplicationSpec{AlertSeconds: 30}, text: "^invalid"},
		{spec: api.ReplicationSpec{Retention: &api.Retention{Hourly: 1001}}, text: "^invalid"},
	} {
		forVolumeAndGroup(t, "start", func(t *testing.T, f *fakeSite, add adder) {
			ref := add("db", c.link)
			c.given.apply(f)
			c.spec.Peer = cmp.Or(c.spec.Peer, "prod")
			x, _, err := f.service.Replication.Start(t.Context(), ref, c.spec)
			f.expect(t, c.changes, c.text, x, err)
		})
	}
}

func TestOnlyPrimariesAreSynced(t *testing.T) {
	forVolumeAndGroup(t, "sync", func(t *testing.T, f *fakeSite, add adder) {
		add("db", primary(idle))
		result, err := f.service.Replication.Sync(t.Context(), add("web", replica(idle)))
		f.expect(t, "", "^conflict.*on the primary", result, err)
		all, err := f.site().Sync(t.Context(), "prod", api.SiteSyncOptions{})
		f.expect(t, "sync db", `has arrived.*"skipped":"it is a replica"`, all, err)
	})
}

func TestCommandsRefuseAMemberAndAnAmbiguousName(t *testing.T) {
	f := newFakeSite(t)
	f.group("vm", replica(idle))
	f.volume("a", api.Replication{Role: api.RoleReplica, PeerName: "b"})
	f.volume("b", api.Replication{Role: api.RoleReplica, PeerName: "a"})
	for _, verb := range []string{"stop", "demote", "promote", "resync"} {
		f.both(t, verb, Ref{Name: "vm-os"}, "", "^conflict.*clade replication "+verb+" --group vm")
		f.both(t, verb, Ref{Name: "a"}, "", "^conflict.*e7.3 or e7.4")
	}
}

func TestAMemberAddedAfterAFailoverNeedsAGrant(t *testing.T) {
	f := newFakeSite(t)
	f.group("vm", primary(api.ReplicationUnreachable))
	f.volume("new", api.Replication{})
	f.status.Cluster.Volumes[0].Space.FormerReplica = true
	g, err := NewGroups(f.service).Update(t.Context(), "vm", api.GroupUpdate{Add: []string{"new"}})
	f.expect(t, "add vm", "clade peer set dr --capacity SIZE --slots", g, err)
}

func TestTheLimitsOfTheInterval(t *testing.T) {
	const day = 24 * 60 * 60
	for seconds, allowed := range map[int64]bool{9: false, 10: true, day: true, day + 1: false} {
		if err := checkSettings(seconds, 0, api.Retention{}); (err == nil) != allowed {
			t.Errorf("%d seconds: %v", seconds, err)
		}
	}
}
