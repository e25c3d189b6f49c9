package service

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/replication"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/membership/statetest"
	"clade/raid"
)

// fakeSite is a cluster with the peer "prod". Its metadata is real. Its status and its replicator
// say what a test tells them to.
type fakeSite struct {
	Replicator
	*fakeNode
	meta    *statetest.Cluster
	service *Service

	history   []replication.Listed
	warnings  []string // of the checks that ask the peer
	refusal   error    // of those checks
	peerEnded bool

	mu      sync.Mutex
	changes []string // such as "promote db"

	wholeReads atomic.Int32
}

var prodID = membership.UUID{1}

func newFakeSite(t *testing.T) *fakeSite {
	f := &fakeSite{fakeNode: newFakeNode(), meta: statetest.New(t, membership.MaxFeatureLevel, 1, 1)}
	f.status.Cluster = report.Status{Name: "dr", Leader: 1, FeatureLevel: membership.MaxFeatureLevel,
		Peers: []api.Peer{{Name: "prod"}}}
	f.edit(&membership.ReplicationEdit{Peer: &membership.Peer{ID: prodID, Name: "prod", Key: membership.Secret{1}}})
	f.service = New(f)
	f.state = f.meta.State
	f.service.EnableReplication(f, func(context.Context, raid.VolumeID, string, error) {})
	return f
}

// Status shows only the named volumes and their groups, and counts the reads of all volumes.
func (f *fakeSite) Status(ctx context.Context, seen *Status, volumes ...string) (*Status, error) {
	st, err := f.fakeNode.Status(ctx, seen)
	if len(volumes) == 0 {
		f.wholeReads.Add(1)
		return st, err
	}
	view := report.View{State: f.meta.State}
	view.Select(volumes)
	st.Cluster.Volumes = slices.DeleteFunc(st.Cluster.Volumes, func(v report.VolumeStatus) bool {
		return view.State.Volume(v.ID) == nil
	})
	return st, err
}

func (f *fakeSite) site() Site { return f.service.Site() }

func (f *fakeSite) edit(c *membership.ReplicationEdit) {
	c.Version = f.meta.State.Replication.Version
	f.meta.Must(1, c)
}

// volume adds a volume. Without a role, it is not replicated.
func (f *fakeSite) volume(name string, x api.Replication) Ref {
	volumes := &f.status.Cluster.Volumes
	c := statetest.Create(membership.Slot(len(*volumes)+1), 1, 0, 8)
	c.Name = name
	v := report.VolumeStatus{ID: f.meta.Must(1, c).Volume, Name: name, Address: f.meta.State.Address(c.Slot),
		Health: "healthy", Active: true, Group: x.Group, Space: &report.VolumeSpace{Known: true}}
	if x.Role != "" {
		x.Address = v.Address
		x.Peer = "prod"
		x.PeerName = cmp.Or(x.PeerName, name)
		x.IntervalSeconds = 60
		v.Replication = &x
		f.edit(&membership.ReplicationEdit{
			Link: &membership.Link{ID: membership.UUID{byte(v.ID)}, Peer: prodID, Vol: v.ID, PeerName: x.PeerName}})
	}
	*volumes = append(*volumes, v)
	return Ref{Name: name}
}

// group adds a group of two volumes.
func (f *fakeSite) group(name string, x api.Replication) Ref {
	g := api.Group{ID: uint64(len(f.status.Cluster.Groups) + 1), Name: name}
	c := &membership.GroupCreate{Name: name}
	var links []*api.Replication
	for _, part := range []string{"-os", "-log"} {
		member := x
		member.Group = name
		member.PeerName = cmp.Or(x.PeerName, name) + part
		v, _ := findVolume(&f.status, f.volume(name+part, member).Name)
		g.VolumeIDs = append(g.VolumeIDs, uint64(v.ID))
		c.Volumes = append(c.Volumes, v.ID)
		links = append(links, v.Replication)
	}
	if x.Role != "" {
		g.Replication = report.GroupReplication(links)
	}
	f.meta.Must(1, c)
	f.status.Cluster.Groups = append(f.status.Cluster.Groups, g)
	return Ref{Name: name, Group: true}
}

// removePeer leaves the metadata and the status as clade peer remove does.
func (f *fakeSite) removePeer() {
	for _, v := range f.status.Cluster.Volumes {
		row := *f.meta.State.Replication.Link(v.ID)
		row.Stopped = v.Replication.State == api.ReplicationStopped
		f.edit(&membership.ReplicationEdit{Link: &row})
		v.Replication.Peer = ""
		v.Replication.State = api.ReplicationStopped
	}
	for _, g := range f.status.Cluster.Groups {
		g.Replication.State = api.ReplicationStopped
	}
	f.edit(&membership.ReplicationEdit{DropPeer: prodID})
	f.status.Cluster.Peers = nil
}

// adder adds a volume or a group.
type adder func(name string, x api.Replication) Ref

// forVolumeAndGroup runs a test once with volumes and once with groups, in simulated time.
func forVolumeAndGroup(t *testing.T, name string, test func(*testing.T, *fakeSite, adder)) {
	for _, kind := range []string{"volume", "group"} {
		t.Run(name+"/"+kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeSite(t)
				test(t, f, map[string]adder{"volume": f.volume, "group": f.group}[kind])
				if n := f.wholeReads.Load(); n > 0 {
					t.Errorf("all volumes were judged %d times", n)
				}
			})
		})
	}
}

// expect compares the changes that were made, and looks for a text in a result or an error.
func (f *fakeSite) expect(t *testing.T, changes, text string, result any, err error) {
	t.Helper()
	said := asJSON(result)
	if err != nil {
		said = AsError(err).Code + ": " + err.Error()
	}
	slices.Sort(f.changes)
	if got := strings.Join(f.changes, ", "); got != changes || !regexp.MustCompile(text).MatchString(said) {
		t.Errorf("changes %q, want %q; want %q in: %s", got, changes, text, said)
	}
}

func (f *fakeSite) record(verb string, it membership.Replicated) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if it.Group != 0 {
		f.changes = append(f.changes, verb+" "+f.meta.State.Groups.Group(it.Group).Name)
	} else {
		f.changes = append(f.changes, verb+" "+f.meta.State.Volume(it.Vol).Name)
	}
	return nil
}

func (f *fakeSite) Start(_ context.Context, it membership.Replicated, _ api.ReplicationSpec) error {
	return f.record("start", it)
}

func (f *fakeSite) Set(_ context.Context, it membership.Replicated, _ api.ReplicationUpdate) error {
	return f.record("set", it)
}

func (f *fakeSite) Stop(_ context.Context, it membership.Replicated) error {
	return f.record("stop", it)
}
func (f *fakeSite) Sync(_ context.Context, it membership.Replicated) error {
	return f.record("sync", it)
}

func (f *fakeSite) Demote(_ context.Context, it membership.Replicated, _ bool) error {
	return f.record("demote", it)
}

func (f *fakeSite) Resync(_ context.Context, it membership.Replicated, _ bool) (string, error) {
	return "diverged-1", f.record("resync", it)
}

func (f *fakeSite) Promote(_ context.Context, it membership.Replicated, opt api.PromoteOptions) (
	*replication.Promotion, error) {
	point := first(f.history, func(x *replication.Listed) bool { return x.Name == cmp.Or(opt.At, "current") })
	chosen := &replication.Promotion{Listed: *cmp.Or(point, &replication.Listed{})}
	if opt.DryRun || f.refusal != nil {
		return chosen, f.refusal
	}
	return chosen, f.record(strings.TrimSuffix("promote@"+opt.At, "@"), it)
}

func (f *fakeSite) CheckDemote(context.Context, membership.Replicated, bool) ([]string, error) {
	return f.warnings, f.refusal
}

func (f *fakeSite) CheckResync(context.Context, membership.Replicated, bool) ([]string, error) {
	return f.warnings, f.refusal
}

func (f *fakeSite) History(context.Context, membership.Replicated) ([]replication.Listed, error) {
	return f.history, nil
}

func (f *fakeSite) AddMembers(_ context.Context, id membership.GroupID, _ []raid.VolumeID) error {
	return f.record("add", membership.Replicated{Group: id})
}

func (f *fakeSite) Ended(context.Context, raid.VolumeID) bool { return f.peerEnded }

// point adds an older snapshot to the history. An arrival of 0 means that it was taken here.
func (f *fakeSite) point(name string, takenAgo, arrivedAgo time.Duration) {
	x := replication.Listed{Name: name, TimeMs: time.Now().Add(-takenAgo).UnixMilli()}
	if arrivedAgo != 0 {
		x.ArrivedS = uint32(time.Now().Add(-arrivedAgo).Unix())
	}
	f.history = append(f.history, x)
	f.snapshots.Snapshots = append(f.snapshots.Snapshots, wire.Snapshot{Name: name, CreatedMs: x.TimeMs})
}

func primary(state string) api.Replication {
	return api.Replication{Role: api.RolePrimary, State: state, Retention: defaultRetention}
}

func replica(state string) api.Replication {
	return api.Replication{Role: api.RoleReplica, State: state, CurrentPoint: "current"}
}

const (
	idle    = api.ReplicationIdle
	stopped = api.ReplicationStopped
	split   = api.ReplicationSplitBrain
)

// Circumstances of a command.

func mounted(f *fakeSite) {
	for i := range f.status.Cluster.Volumes {
		f.status.Cluster.Volumes[i].Clients = []report.ClientStatus{{Host: "h1", Open: true}}
	}
}

func stalled(f *fakeSite)   { f.warnings = []string{"Replication is stalled."} }
func refusing(f *fakeSite)  { f.refusal = refusal.New("", "the peer objects") }
func justEnded(f *fakeSite) { f.peerEnded = true }
func unserved(f *fakeSite)  { f.status.Cluster.Volumes[0].Health = "down" }

// attacked adds a history whose newest point claims to be older than it is.
func attacked(f *fakeSite) {
	f.point("current", 9*time.Hour, time.Minute)
	f.point("good", 2*time.Hour, 2*time.Hour)
	f.point("older", 3*time.Hour, 3*time.Hour)
}

func failingBack(f *fakeSite) {
	f.point("diverged-1", time.Minute, 0)
	f.point("current", time.Hour, 0)
}

type given []func(*fakeSite)

func (g given) apply(f *fakeSite) {
	for _, circumstance := range g {
		circumstance(f)
	}
}
