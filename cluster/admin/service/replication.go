package service

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/dustin/go-humanize"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// Replicator executes the replication commands of one node. It rejects requests as a Backend does.
type Replicator interface {
	Invite(ctx context.Context, name string, addresses []string) (token string, expiresMs int64, err error)
	AddPeer(ctx context.Context, spec api.PeerSpec) (name string, err error)
	UpdatePeer(ctx context.Context, name string, change api.PeerUpdate) error
	RemovePeer(ctx context.Context, name string) error
	ResumePeer(ctx context.Context, name string) error

	Start(ctx context.Context, vol raid.VolumeID, spec api.ReplicationSpec) error
	Set(ctx context.Context, vol raid.VolumeID, change api.ReplicationUpdate) error
	Stop(ctx context.Context, vol raid.VolumeID) error
	// Sync returns when a point that was taken after the call has arrived at the replica.
	Sync(ctx context.Context, vol raid.VolumeID) error
	Demote(ctx context.Context, vol raid.VolumeID, force bool) error
	Promote(ctx context.Context, vol raid.VolumeID, force bool, at string) error
	// Resync returns the name of the snapshot that keeps the volume's previous contents.
	Resync(ctx context.Context, vol raid.VolumeID, force bool) (kept string, err error)
	// Verify compares both sides, and returns the size of what it has compared.
	Verify(ctx context.Context, vol raid.VolumeID) (bytes uint64, err error)

	// These change nothing. Promote includes its checks; the other commands rely on the caller.
	CheckDemote(ctx context.Context, vol raid.VolumeID, force bool) (warnings []string, err error)
	CheckPromote(ctx context.Context, vol raid.VolumeID, force bool, at string) error
	CheckResync(ctx context.Context, vol raid.VolumeID, force bool) (warnings []string, err error)
	// Ended asks the peer whether it has ended a volume's link.
	Ended(ctx context.Context, vol raid.VolumeID) bool
}

// Replication executes the requests about peers and replicated volumes.
type Replication struct {
	Groups GroupReplication // see EnableGroups

	cluster gateway
	links   Replicator
	audit   func(ctx context.Context, what string, err error)
}

// EnableReplication sets s.Replication. audit is called with the outcome of every change.
func (s *Service) EnableReplication(links Replicator, audit func(ctx context.Context, what string, err error)) {
	s.Replication = &Replication{cluster: s.cluster, links: links, audit: audit}
}

const (
	intervalMin, intervalDefault, intervalMax = 10, 60, 24 * 60 * 60 // seconds
	alertMax                                  = 365 * intervalMax
	pointsMax                                 = 1000
	// peerWait is how long it may take until this node shows what a reachable peer has done.
	peerWait = 8 * time.Second
	// ownerWait outlasts a failover within the cluster, and ends before a client's timeout.
	ownerWait = 20 * time.Second
)

var defaultRetention = api.Retention{Hourly: 24, Daily: 7}

// ready is gateway.latest for a cluster that supports replication.
func (r *Replication) ready(ctx context.Context) (*Status, error) {
	st, err := r.cluster.latest(ctx)
	if err == nil && !membership.CapReplication.At(st.Cluster.FeatureLevel) {
		return nil, fail(api.CodeNeedsUpgrade, "when all nodes run the new release: clade upgrade finish",
			"replication is available only after the upgrade of the cluster is finished")
	}
	return st, err
}

func findReplicated(st *Status, name string) (*report.VolumeStatus, error) {
	v, err := findVolume(st, name)
	if err == nil && v.Replication == nil {
		return nil, fail(api.CodeNotFound, "to start: "+refusal.Command("replication", "start", v.Address, "--to",
			"PEER"), "volume %s is not replicated", v.Address)
	}
	return v, err
}

// List lists the replicated volumes.
func (r *Replication) List(ctx context.Context) ([]api.Replication, error) {
	st, err := r.cluster.status(ctx)
	if err != nil {
		return nil, err
	}
	return Replications(&st.Cluster), nil
}

// Replications returns the replicated volumes of a status.
func Replications(s *report.Status) []api.Replication {
	out := []api.Replication{}
	for i := range s.Volumes {
		if x := s.Volumes[i].Replication; x != nil {
			out = append(out, *x)
		}
	}
	return out
}

// Get returns the replication of one volume.
func (r *Replication) Get(ctx context.Context, volume string) (*api.Replication, error) {
	_, v, err := lookUp(ctx, r.cluster.status, findReplicated, volume)
	if err != nil {
		return nil, err
	}
	return v.Replication, nil
}

// await returns a volume's replication when done accepts it, or else as it is after peerWait.
func (r *Replication) await(ctx context.Context, v *report.VolumeStatus, done func(*api.Replication) bool) (
	*api.Replication, error) {
	_, v, err := r.cluster.awaitVolume(ctx, v.ID, peerWait, func(v *report.VolumeStatus) bool {
		return v.Replication != nil && done(v.Replication)
	})
	if err != nil {
		return nil, err
	}
	if v.Replication == nil {
		return nil, fail(api.CodeNotFound, "", "the replication of volume %s has just been stopped", v.Address)
	}
	return v.Replication, nil
}

// Start replicates a volume to a peer, or returns the matching replication that exists and false.
// It waits briefly for the peer to create the replica.
func (r *Replication) Start(ctx context.Context, volume string, spec api.ReplicationSpec) (
	_ *api.Replication, created bool, _ error) {
	if err := completeSpec(&spec); err != nil {
		return nil, false, err
	}
	st, v, err := lookUp(ctx, r.ready, findVolume, volume)
	if err != nil {
		return nil, false, err
	}
	if _, err := findPeer(st, spec.Peer); err != nil {
		return nil, false, err
	}
	if err := checkReplicaClass(&st.Cluster, spec.Class); err != nil {
		return nil, false, err
	}
	if x := v.Replication; v.Group != "" && (x == nil || x.Group != "") {
		return nil, false, memberOfGroup(v, spec.Peer)
	}
	if x := v.Replication; x != nil &&
		(x.Role == api.RoleReplica || x.State != api.ReplicationStopped && !r.links.Ended(ctx, v.ID)) {
		return x, false, checkRepeatedStart(x, spec)
	}
	if err := r.awaitServed(ctx, v); err != nil {
		return nil, false, err
	}
	if v.Replication != nil {
		// The replica is gone, and an ended link cannot continue.
		err = r.links.Stop(ctx, v.ID)
		if r.audit(ctx, "replication stop "+v.Address, err); err != nil {
			return nil, false, err
		}
	}
	err = r.links.Start(ctx, v.ID, spec)
	if r.audit(ctx, "replication start "+v.Address+" "+asJSON(spec), err); err != nil {
		return nil, false, err
	}
	x, err := r.await(ctx, v, func(x *api.Replication) bool {
		return x.State != api.ReplicationStopped && (x.PeerLayout != "" || x.Next != "")
	})
	return x, true, err
}

// completeSpec fills in the defaults, and checks the settings.
func completeSpec(spec *api.ReplicationSpec) error {
	spec.IntervalSeconds = cmp.Or(spec.IntervalSeconds, intervalDefault)
	spec.Retention = cmp.Or(spec.Retention, &defaultRetention)
	return checkSettings(spec.IntervalSeconds, spec.AlertSeconds, *spec.Retention)
}

func checkRepeatedStart(x *api.Replication, spec api.ReplicationSpec) error {
	what := "volume " + x.Address
	if x.Group != "" {
		what = report.NearSide(x)
	}
	switch {
	case x.Role == api.RoleReplica:
		return fail(api.CodeExists, "to use it: "+report.LinkCommand(x, "promote"),
			"%s is a replica of %s, and cannot be replicated itself", what, report.FarSide(x))
	case x.Peer != spec.Peer:
		return fail(api.CodeExists, "to end that: "+report.LinkCommand(x, "stop"),
			"%s already replicates to %s, and can have only one replica", what, x.Peer)
	case x.IntervalSeconds != spec.IntervalSeconds || x.Retention != *spec.Retention ||
		spec.AlertSeconds != 0 && spec.AlertSeconds != x.AlertSeconds:
		return fail(api.CodeExists, "to change them: "+report.LinkCommand(x, "set"),
			"%s already replicates to %s, with other settings", what, x.Peer)
	}
	return nil
}

func checkSettings(interval, alert int64, keep api.Retention) error {
	switch points := int(keep.Hourly) + int(keep.Daily) + int(keep.Weekly); {
	case interval < intervalMin || interval > intervalMax:
		return invalid("an interval of %d seconds is out of range: choose 10s to 24h", interval)
	case alert != 0 && (alert <= interval || alert > alertMax):
		return invalid("the alert threshold must be above the interval of %s, and at most a year",
			report.SecondsText(float64(interval)))
	case points > pointsMax:
		return invalid("a replica keeps at most %d recovery points, not %d", pointsMax, points)
	}
	return nil
}

// Update changes the settings on this side of a link. The peer's settings are its own.
func (r *Replication) Update(ctx context.Context, volume string, change api.ReplicationUpdate) (
	*api.Replication, error) {
	_, v, err := lookUp(ctx, r.ready, findAlone("set"), volume)
	if err != nil {
		return nil, err
	}
	applied, err := checkUpdate(v.Replication, change)
	if err == nil && changesRetention(change) {
		err = r.awaitServed(ctx, v)
	}
	if err != nil {
		return nil, err
	}
	err = r.links.Set(ctx, v.ID, change)
	if r.audit(ctx, "replication set "+v.Address+" "+asJSON(change), err); err != nil {
		return nil, err
	}
	return r.await(ctx, v, applied)
}

// changesRetention reports whether a change needs the owner, which stores the retention.
func changesRetention(change api.ReplicationUpdate) bool {
	return cmp.Or(change.Hourly, change.Daily, change.Weekly) != nil
}

// checkUpdate checks a change of settings, and returns the test for a status that shows it.
func checkUpdate(old *api.Replication, change api.ReplicationUpdate) (func(*api.Replication) bool, error) {
	interval, alert := *cmp.Or(change.IntervalSeconds, &old.IntervalSeconds), *cmp.Or(change.AlertSeconds, new(int64))
	keep := api.Retention{Hourly: *cmp.Or(change.Hourly, &old.Retention.Hourly),
		Daily: *cmp.Or(change.Daily, &old.Retention.Daily), Weekly: *cmp.Or(change.Weekly, &old.Retention.Weekly)}
	return func(x *api.Replication) bool {
		return x.IntervalSeconds == interval && x.Retention == keep && (alert == 0 || x.AlertSeconds == alert)
	}, checkSettings(interval, alert, keep)
}

// Stop ends the replication of a volume on this side. No data is deleted.
func (r *Replication) Stop(ctx context.Context, volume string, opt api.ActionOptions) (*api.Result, error) {
	_, v, err := lookUp(ctx, r.ready, findAlone("stop"), volume)
	if err != nil {
		return nil, err
	}
	x := v.Replication
	result := newResult(opt.DryRun, fmt.Sprintf("Volume %s is no longer replicated.", v.Address),
		fmt.Sprintf("Its replica, %s, keeps its data and its recovery points.", report.FarSide(x)))
	if x.State == api.ReplicationStopped {
		result.Effects = result.Effects[:1]
	}
	if x.Role == api.RoleReplica {
		result.Effects = []string{fmt.Sprintf("Replica %s is no longer updated. It keeps its recovery points.",
			v.Address), "To use it: " + refusal.Command("replication", "promote", v.Address, "--force")}
	}
	result.Warnings = append(result.Warnings, "A later start creates a new replica, with a full transfer.")
	if opt.DryRun {
		return result, nil
	}
	err = r.links.Stop(ctx, v.ID)
	if r.audit(ctx, "replication stop "+v.Address, err); err != nil {
		return nil, err
	}
	_, _, err = r.cluster.awaitVolume(ctx, v.ID, peerWait, func(v *report.VolumeStatus) bool {
		return v.Replication == nil || v.Replication.State == api.ReplicationStopped && v.Replication.Next == ""
	})
	return result, err
}

// Sync takes a recovery point, and returns when it has arrived at the replica.
func (r *Replication) Sync(ctx context.Context, volume string) (*api.Result, error) {
	_, v, err := lookUp(ctx, r.ready, findAlone("sync"), volume)
	if err != nil {
		return nil, err
	}
	if x := v.Replication; x.Role != api.RolePrimary {
		return nil, fail(api.CodeConflict, "run the command on the primary, "+report.FarSide(x),
			"volume %s is a replica", v.Address)
	}
	if err := r.awaitServed(ctx, v); err != nil {
		return nil, err
	}
	err = r.links.Sync(ctx, v.ID)
	if r.audit(ctx, "replication sync "+v.Address, err); err != nil {
		return nil, err
	}
	x, err := r.await(ctx, v, func(x *api.Replication) bool { return x.PeerVolume != "" })
	if err != nil {
		return nil, err
	}
	result := newResult(false, fmt.Sprintf("Everything written to %s before this command has arrived at %s.",
		v.Address, report.FarSide(x)))
	result.Replication = x
	return result, nil
}

// Verify compares the newest recovery point that both sides have. It fails if they differ.
func (r *Replication) Verify(ctx context.Context, volume string) (*api.Result, error) {
	_, v, err := lookUp(ctx, r.ready, findReplicated, volume)
	if err != nil {
		return nil, err
	}
	if err := r.awaitServed(ctx, v); err != nil {
		return nil, err
	}
	bytes, err := r.links.Verify(ctx, v.ID)
	if r.audit(ctx, "replication verify "+v.Address, err); err != nil {
		return nil, err
	}
	result := newResult(false, fmt.Sprintf("%s and %s are identical in their newest common recovery point (%s).",
		v.Address, report.FarSide(v.Replication), humanize.IBytes(bytes)))
	result.Replication, err = r.await(ctx, v, func(x *api.Replication) bool { return !x.Damaged })
	return result, err
}

// DeletionWarning says what deleting a replicated volume means for its other side, or is empty.
func DeletionWarning(v *report.VolumeStatus) string {
	switch x := v.Replication; {
	case x == nil || x.State == api.ReplicationStopped:
		return ""
	case x.Role == api.RolePrimary:
		return fmt.Sprintf("Its replica, %s, is kept but no longer updated.", report.FarSide(x))
	default:
		return fmt.Sprintf("It is the replica of %s, which will no longer be protected.", report.FarSide(x))
	}
}

// asJSON writes settings for the audit log.
func asJSON(settings any) string {
	text, _ := json.Marshal(settings) // the API's types always have a JSON form
	return string(text)
}
