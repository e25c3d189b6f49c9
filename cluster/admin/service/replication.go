package service

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"clade/cluster/api"
	"clade/cluster/core/replication"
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

	Start(ctx context.Context, it membership.Replicated, spec api.ReplicationSpec) error
	Set(ctx context.Context, it membership.Replicated, change api.ReplicationUpdate) error
	Stop(ctx context.Context, it membership.Replicated) error
	// Sync returns when a point that was taken after the call has arrived at the replica.
	Sync(ctx context.Context, it membership.Replicated) error
	Demote(ctx context.Context, it membership.Replicated, despiteHosts bool) error
	// Promote includes its checks and its dry run. It returns the set that it chose for a group.
	Promote(ctx context.Context, it membership.Replicated, opt api.PromoteOptions) (*replication.Promotion, error)
	// Resync returns the name of the snapshot that keeps the previous contents.
	Resync(ctx context.Context, it membership.Replicated, despiteHosts bool) (kept string, err error)
	// Verify compares both sides, and returns the size of what it has compared.
	Verify(ctx context.Context, vol raid.VolumeID) (bytes uint64, err error)
	AddMembers(ctx context.Context, id membership.GroupID, volumes []raid.VolumeID) error
	// RemoveMembers reports whether the peer has removed their replicas from its group.
	RemoveMembers(ctx context.Context, id membership.GroupID, volumes []raid.VolumeID, dryRun bool) (
		followed bool, err error)

	// CheckDemote warns if the other side could not be promoted after a demotion.
	CheckDemote(ctx context.Context, it membership.Replicated, force bool) (warnings []string, err error)
	CheckResync(ctx context.Context, it membership.Replicated, force bool) (warnings []string, err error)
	// History lists the snapshots that can be promoted, newest first.
	History(ctx context.Context, it membership.Replicated) ([]replication.Listed, error)
	// Points lists the recovery points that all members of a group have, oldest first.
	Points(ctx context.Context, id membership.GroupID, replica bool) ([]api.GroupSnapshot, error)
	// Ended asks the peer whether it has ended a volume's link.
	Ended(ctx context.Context, vol raid.VolumeID) bool
}

// Replication executes the requests about peers, and about replicated volumes and groups. Site
// repeats them for all that is replicated with a peer.
type Replication struct {
	service *Service
	cluster gateway
	links   Replicator
	audit   Auditor
}

// Auditor writes a command to the audit log. vol is the volume that it is about, or 0.
type Auditor func(ctx context.Context, vol raid.VolumeID, what string, err error)

// EnableReplication sets s.Replication. audit is called with the outcome of every change.
func (s *Service) EnableReplication(links Replicator, audit Auditor) {
	s.Replication = &Replication{service: s, cluster: s.cluster, links: links, audit: audit}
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

// ready waits until the node is up to date, and checks that the cluster supports replication. The
// status has no volumes.
func (r *Replication) ready(ctx context.Context) (*Status, error) {
	return r.cluster.withoutVolumes().latest(ctx)
}

// find looks up the subject of a change.
func (r *Replication) find(ctx context.Context, ref Ref) (*Status, *replicated, error) {
	if _, err := r.ready(ctx); err != nil {
		return nil, nil, err
	}
	return r.cluster.read(ctx, ref)
}

// findWhole looks up a replicated volume or group, but not a member of such a group.
func (r *Replication) findWhole(ctx context.Context, ref Ref, verb string) (*replicated, error) {
	_, it, err := r.find(ctx, ref)
	if err != nil {
		return nil, err
	}
	return it, r.checkSubject(ctx, it, ref, verb)
}

func (r *Replication) checkSubject(ctx context.Context, it *replicated, ref Ref, verb string) error {
	if err := it.checkWhole(verb); err != nil {
		return err
	}
	state, err := r.service.node.State(ctx)
	if err != nil {
		return err
	}
	return checkName(state, it, ref.Name, verb)
}

// audited writes the outcome of a command to the audit log, and returns it.
func (r *Replication) audited(ctx context.Context, it *replicated, verb, detail string, outcome error) error {
	words := it.words(verb)
	var vol raid.VolumeID
	if it.group == nil {
		vol = it.members[0].ID
		words = append(words, "("+it.members[0].Name+")")
	}
	r.audit(ctx, vol, strings.TrimSpace(fmt.Sprintln(append(words, detail)...)), outcome)
	return outcome
}

// List lists the replicated volumes.
func (r *Replication) List(ctx context.Context) ([]api.Replication, error) {
	st, err := r.cluster.status(ctx)
	if err != nil {
		return nil, err
	}
	return Replications(&st.Cluster), nil
}

// Replications returns the replicated volumes of a status, except those in the trash.
func Replications(s *report.Status) []api.Replication {
	out := []api.Replication{}
	for i := range s.Volumes {
		if x := s.Volumes[i].Replication; x != nil && s.Volumes[i].Trash == nil {
			out = append(out, *x)
		}
	}
	return out
}

// Get returns the replication of a volume or a group.
func (r *Replication) Get(ctx context.Context, ref Ref) (*api.Replication, error) {
	_, it, err := r.cluster.read(ctx, ref)
	if err != nil {
		return nil, err
	}
	return it.link, it.checkLinked()
}

// Start replicates a volume or a group to a peer, or returns the matching replication that exists
// and false. It waits briefly for the peer to create the replicas.
func (r *Replication) Start(ctx context.Context, ref Ref, spec api.ReplicationSpec) (
	_ *api.Replication, created bool, _ error) {
	if err := completeSpec(&spec); err != nil {
		return nil, false, err
	}
	st, it, err := r.find(ctx, ref)
	if err == nil {
		err = checkStart(st, it, spec)
	}
	if err == nil {
		it, err = r.cluster.awaitRole(ctx, it)
	}
	if err != nil {
		return nil, false, err
	}
	if x := it.link; x != nil {
		restart := x.Role == api.RolePrimary && (it.stopped() || r.links.Ended(ctx, it.members[0].ID))
		if !restart {
			return x, false, checkRepeatedStart(x, spec)
		}
	}
	_, err = r.cluster.awaitOwners(ctx, it, isServed)
	if err == nil && it.link != nil { // the replica is gone, and an ended link cannot continue
		err = r.audited(ctx, it, "stop", "", r.links.Stop(ctx, it.id))
	}
	if err == nil {
		err = r.audited(ctx, it, "start", asJSON(spec), r.links.Start(ctx, it.id, spec))
	}
	if err == nil {
		it, err = r.cluster.awaitMembers(ctx, it, peerWait, peerHasAnswered)
	}
	if err != nil {
		return nil, false, err
	}
	return it.link, true, it.checkLinked()
}

// peerHasAnswered reports whether the peer has created a volume's new replica, or declined to.
func peerHasAnswered(v *report.VolumeStatus) bool {
	switch x := v.Replication; {
	case x == nil || x.State == api.ReplicationStopped:
		return false
	case x.Group != "":
		return x.PeerGroup != "" || x.Next != ""
	default:
		return x.PeerLayout != "" || x.Next != ""
	}
}

func checkStart(st *Status, it *replicated, spec api.ReplicationSpec) error {
	if _, err := findPeer(st, spec.Peer); err != nil {
		return err
	}
	if err := checkReplicaClass(spec.Class); err != nil {
		return err
	}
	if it.group != nil {
		return checkGroupable(st, it.members, spec.Peer)
	}
	if v := it.members[0]; v.Group != "" && !replicatedSeparately(v) {
		return fail(api.CodeConflict, "replicate the whole group: "+refusal.Command("replication", "start", "--group",
			v.Group, "--to", spec.Peer), "volume %s is a member of group %s", v.Address, v.Group)
	}
	return nil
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
		(spec.AlertSeconds != 0 && spec.AlertSeconds != x.AlertSeconds):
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

// Update changes the settings on this side. The peer's settings are its own.
func (r *Replication) Update(ctx context.Context, ref Ref, change api.ReplicationUpdate) (*api.Replication, error) {
	find := r.findWhole
	if changesRetention(change) { // the role decides which recovery points are deleted
		find = r.findWithRoles
	}
	it, err := find(ctx, ref, "set")
	if err != nil {
		return nil, err
	}
	applied, err := checkUpdate(it.link, change)
	if err == nil && change.DryRun {
		planned := *it.link
		planned.Loss = r.retentionLoss(ctx, it, change)
		return &planned, r.links.Set(ctx, it.id, change)
	}
	if err == nil {
		err = refuseLoss(ctx, r.retentionLoss(ctx, it, change))
	}
	if err == nil {
		err = r.audited(ctx, it, "set", asJSON(change), r.links.Set(ctx, it.id, change))
	}
	if err != nil {
		return nil, err
	}
	return r.cluster.awaitRunning(ctx, it, applied)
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

// Stop ends replication on this side. No data is deleted.
func (r *Replication) Stop(ctx context.Context, ref Ref, opt api.ActionOptions) (*api.Result, error) {
	it, err := r.findWhole(ctx, ref, "stop")
	if err != nil {
		return nil, err
	}
	result := newResult(opt.DryRun, it.subject()+" is no longer replicated.")
	switch {
	case it.link.Role == api.RoleReplica:
		result.Effects = []string{it.subject() + " is no longer updated. It keeps its recovery points.",
			"To use it: " + it.command("promote", "--force")}
	case !it.stopped():
		result.Effects = append(result.Effects,
			fmt.Sprintf("Its replica, %s, keeps its data and its recovery points.", report.FarSide(it.link)))
	}
	result.Warnings = append(result.Warnings, "A site failover skips a stopped replica. A later start creates a "+
		"new replica, with a full transfer, and its hosts must be attached again.")
	if opt.DryRun {
		return result, nil
	}
	if err := r.audited(ctx, it, "stop", "", r.links.Stop(ctx, it.id)); err != nil {
		return nil, err
	}
	_, err = r.cluster.awaitLinks(ctx, it, func(x *api.Replication) bool {
		return x.State == api.ReplicationStopped && x.Next == "" // with advice, only the other side has stopped
	})
	return result, err
}

// Sync takes a recovery point, and returns when all of it has arrived at the replica.
func (r *Replication) Sync(ctx context.Context, ref Ref) (*api.Result, error) {
	it, err := r.findWhole(ctx, ref, "sync")
	if err == nil {
		it, err = r.cluster.awaitRole(ctx, it)
	}
	if err == nil {
		err = it.checkLinked() // the replication may have ended meanwhile
	}
	if err != nil {
		return nil, err
	}
	if it.link.Role != api.RolePrimary {
		return nil, fail(api.CodeConflict, "run the command on the primary, "+report.FarSide(it.link),
			"%s is a replica", it)
	}
	if _, err := r.cluster.awaitOwners(ctx, it, isServed); err != nil {
		return nil, err
	}
	if err := r.audited(ctx, it, "sync", "", r.links.Sync(ctx, it.id)); err != nil {
		return nil, err
	}
	x, err := r.cluster.awaitRunning(ctx, it, func(x *api.Replication) bool {
		paired := x.PeerVolume != "" && (x.Group == "" || x.PeerGroup != "")
		return paired && !x.Empty && x.State != api.ReplicationSplitBrain
	})
	if err != nil {
		return nil, err
	}
	result := newResult(false, fmt.Sprintf("Everything written to %s before this command has arrived at %s.",
		report.NearSide(x), report.FarSide(x)))
	result.Replication = x
	return result, nil
}

// Verify compares the newest recovery point that both sides of a volume have. It fails if they
// differ.
func (r *Replication) Verify(ctx context.Context, volume string) (*api.Result, error) {
	_, it, err := r.find(ctx, Ref{Name: volume})
	if err == nil {
		err = it.checkLinked()
	}
	if err == nil {
		_, err = r.cluster.awaitOwners(ctx, it, isServed)
	}
	if err != nil {
		return nil, err
	}
	bytes, err := r.links.Verify(ctx, it.id.Vol)
	if err := r.audited(ctx, it, "verify", "", err); err != nil {
		return nil, err
	}
	result := newResult(false, fmt.Sprintf("%s and %s are identical in their newest common recovery point (%s).",
		it.subject(), report.FarSide(it.link), humanize.IBytes(bytes)))
	result.Replication, err = r.cluster.awaitRunning(ctx, it, func(x *api.Replication) bool { return !x.Damaged })
	return result, err
}

// DeletionWarning says what deleting a replicated volume means for its other side, or is empty.
func DeletionWarning(v *report.VolumeStatus) string {
	switch x := v.Replication; {
	case x == nil || x.State == api.ReplicationStopped:
		return ""
	case x.Role == api.RolePrimary:
		return fmt.Sprintf("Its replica, %s, is kept but no longer updated.", report.FarSide(x))
	case x.RoleUnconfirmed:
		return fmt.Sprintf("Its owner does not report, so it may have been promoted, and hold writes that %s lacks.",
			report.FarSide(x))
	default:
		return fmt.Sprintf("It is the replica of %s, which will no longer be protected.", report.FarSide(x))
	}
}

// asJSON writes settings for the audit log.
func asJSON(settings any) string {
	text, _ := json.Marshal(settings) // the API's types always have a JSON form
	return string(text)
}
