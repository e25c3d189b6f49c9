package events

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"

	"clade/cluster/api"
	"clade/membership"
	"clade/raid"
)

// Changes derives events by comparing the replicated state before and after each command.
type Changes struct {
	before membership.State       // only Nodes, Disks, Volumes, Shelves and the backup series
	moved  map[raid.VolumeID]bool // volumes whose new owner has yet to serve them
}

// Reset continues from a state that was restored from a snapshot. The events of the commands that
// were skipped come from other nodes.
func (c *Changes) Reset(s *membership.State) {
	c.moved = map[raid.VolumeID]bool{}
	c.remember(s)
}

func (c *Changes) remember(s *membership.State) {
	b := &c.before
	b.Shelves = s.Shelves
	b.Backups().Series, b.Backups().Restores = s.Backups().Series, s.Backups().Restores
	b.Nodes, b.Disks = append(b.Nodes[:0], s.Nodes...), append(b.Disks[:0], s.Disks...)
	head, tail := membership.ChangedSpan(b.Volumes, s.Volumes) // a command replaces the volumes that it changes
	b.Volumes = slices.Replace(b.Volumes, head, len(b.Volumes)-tail, s.Volumes[head:len(s.Volumes)-tail]...)
}

// Applied returns the events of the command that has just led to s. They have no time yet.
func (c *Changes) Applied(s *membership.State, r *membership.Result) []api.Event {
	if !r.OK() {
		return nil
	}
	d := diff{Changes: c, s: s, r: r}
	d.nodes()
	d.disks()
	d.volumes()
	d.shelves()
	d.backups()
	d.restores()
	c.remember(s)
	return d.out
}

// diff collects the events of one command.
type diff struct {
	*Changes
	s   *membership.State
	r   *membership.Result
	out []api.Event
}

// add adds an event. The result is valid until the next call.
func (d *diff) add(kind string, o api.EventObjects, format string, args ...any) *api.Event {
	// The cluster's id changes when it is recovered, which is when Raft indexes may be reused. The
	// index has a fixed width, so that ids sort in the order of the commands.
	cluster := d.s.ID()
	id := fmt.Sprintf("%x-%012d-%s", cluster[:4], d.r.Index, kind)
	if o.VolumeID != 0 {
		id += fmt.Sprintf("-%d", o.VolumeID)
	}
	if same := slices.IndexFunc(d.out, func(e api.Event) bool { return e.ID == id }); same >= 0 {
		id += fmt.Sprintf("+%d", len(d.out)-same)
	}
	d.out = append(d.out, api.Event{ID: id, Severity: api.SeverityInfo, Kind: kind, EventObjects: o, By: api.ByClade,
		Outcome: api.OutcomeDone, Message: fmt.Sprintf(format, args...)})
	return &d.out[len(d.out)-1]
}

func (d *diff) nodes() {
	for i := range d.s.Nodes {
		n := &d.s.Nodes[i]
		was := d.before.Node(n.ID)
		o := api.EventObjects{Node: n.Name}
		if was == nil {
			d.add(api.EventNodeJoined, o, "%s joined the cluster", n.Name).By = api.ByOperator
			continue
		}
		if was.Term == n.Term && was.Held == n.Held {
			continue
		}
		if was.Held { // if the term is held now, too, that is by another process
			down := api.EventObjects{Node: n.Name, Addresses: d.ownedBy(n.ID)}
			e := d.add(api.EventNodeDown, down, "%s went down", n.Name)
			e.Severity = api.SeverityWarning
			if n.Held {
				e.Message += " some time before this restart"
			}
		}
		if n.Held && was.Term != 0 {
			d.add(api.EventNodeUp, o, "%s is up again", n.Name)
		}
	}
	for i := range d.before.Nodes {
		if n := &d.before.Nodes[i]; d.s.Node(n.ID) == nil {
			o := api.EventObjects{Node: n.Name}
			d.add(api.EventNodeRemoved, o, "%s left the cluster", n.Name).By = api.ByOperator
		}
	}
}

// ownedBy returns the addresses of the volumes that a node owned before the command.
func (d *diff) ownedBy(id raid.NodeID) (addresses []string) {
	for _, v := range d.before.Volumes {
		if v.Data.Owner == id && d.before.OwnerLives(v.Data) {
			addresses = append(addresses, aboutVolume(d.s, v).Address)
		}
	}
	return addresses
}

func (d *diff) disks() {
	for i := range d.s.Disks {
		x := &d.s.Disks[i]
		if i >= len(d.before.Disks) || d.before.Disks[i] != *x {
			d.diskChanged(d.before.Disk(x.ID), x)
		}
	}
	if len(d.before.Disks) <= len(d.s.Disks) { // no command both adds and removes disks
		return
	}
	for i := range d.before.Disks {
		if x := &d.before.Disks[i]; d.s.Disk(x.ID) == nil && d.s.DiskUUID(x.UUID) == nil {
			o := About(&d.before, 0, 0, x.ID)
			d.add(api.EventDisk, o, "disk %d of %s (%s) was removed", x.ID, o.Node, x.Label).By = api.ByOperator
		}
	}
}

func (d *diff) diskChanged(was, x *membership.Disk) {
	add := func(format string, args ...any) *api.Event {
		o := About(d.s, 0, 0, x.ID)
		return d.add(api.EventDisk, o, "disk %d of %s (%s) %s", x.ID, o.Node, x.Label, fmt.Sprintf(format, args...))
	}
	switch {
	case was == nil:
		add("was added").By = api.ByOperator
	case was.UUID != x.UUID && d.r.Type == "use_spare":
		add("is the spare disk %d, which replaced a disk that did not return", x.Former).Severity = api.SeverityWarning
	case was.UUID != x.UUID:
		add("replaced the previous disk %d", x.ID).By = api.ByOperator
	case was.State != x.State && x.State != membership.DiskOK:
		add("is %s", x.State).Severity = api.SeverityWarning
	case was.State != x.State:
		add("is in use again")
	case was.Class != x.Class && was.Class != "":
		add("changed its class from %s to %s", was.Class, x.Class).By = api.ByOperator
	case x.Rebuilding && !was.Rebuilding:
		e := add("is lost, and is being rebuilt on other disks")
		e.Severity, e.Outcome = api.SeverityWarning, api.OutcomeStarted
	}
}

// backups reports what agents have met. Successful runs are too many to be events.
func (d *diff) backups() {
	if d.r.Type != "backup_begin" && d.r.Type != "backup_end" { // these two keep the order of the rows
		return
	}
	for i, x := range d.s.Backups().Series {
		was := d.before.Backups().Series[i]
		var what string
		switch {
		case x.ID != was.ID:
			what = fmt.Sprintf("starts over in a new series: series %s has lost its newest manifest, or has runs "+
				"that this cluster has not made. Earlier backups may be lost; see: clade backup list", was.ID)
		case x.Failures == 1 && was.Failures == 0:
			what = "has failed: " + x.Error
		default:
			continue
		}
		e := d.add(api.EventBackup, About(d.s, x.Vol, 0), "the backup of %s to %s %s",
			strings.TrimPrefix(x.Text(d.s), "--"), x.Repository, what)
		e.Severity, e.Outcome = api.SeverityWarning, api.OutcomeFailed
	}
}

// restores reports the outcome of a restore. The operator's command only says that it was queued.
func (d *diff) restores() {
	if d.r.Type != "restore_progress" {
		return
	}
	for i := range d.s.Backups().Restores {
		x := &d.s.Backups().Restores[i]
		if was := d.before.Backups().Restore(x.ID); !x.Ended || was == nil || was.Ended {
			continue
		}
		e := d.add(api.EventBackup, api.EventObjects{Volume: x.Name}, "the restore of %s from %s as %s",
			cmp.Or(x.Group, x.Volume, x.Series), x.Repository, x.Name)
		if x.Error == "" {
			e.Message += " has finished"
			continue
		}
		e.Message += " has failed: " + x.Error
		e.Severity, e.Outcome = api.SeverityWarning, api.OutcomeFailed
	}
}

func (d *diff) shelves() {
	was, now := &d.before.Shelves, &d.s.Shelves
	for i, x := range now.Further {
		if x.Ready && i < len(was.Further) && !was.Further[i].Ready {
			d.add(api.EventShelf, api.EventObjects{}, "shelf %d was added", x.Number)
		}
	}
	for _, x := range now.Rejected {
		if !slices.Contains(was.Rejected, x) {
			e := d.add(api.EventShelf, api.EventObjects{}, "shelf %d was not added: %s", x.Number, x.Conflict)
			e.Severity, e.Outcome = api.SeverityWarning, api.OutcomeFailed
		}
	}
}

func (d *diff) volumes() {
	head, tail := membership.ChangedSpan(d.before.Volumes, d.s.Volumes)
	before, now := d.before.Volumes[head:len(d.before.Volumes)-tail], d.s.Volumes[head:len(d.s.Volumes)-tail]
	for _, v := range now {
		switch was := d.before.Volume(v.ID()); {
		case was == nil:
			d.addVolume(api.EventVolumeCreated, v, "was created").By = api.ByOperator
		case was != v:
			d.trash(was, v)
			d.owner(was, v)
			d.history(was, v)
			d.redundancy(was, v)
			d.migration(was, v)
			d.reservation(was, v)
			d.refusedRegistration(was, v)
		}
	}
	for _, v := range before {
		if d.s.Volume(v.ID()) == nil {
			if v.Trash != nil {
				d.addVolume(api.EventVolume, v, "has left the trash, and is permanently deleted")
			} else {
				d.addVolume(api.EventVolumeDeleted, v, "was deleted").By = api.ByOperator
			}
			delete(d.moved, v.ID())
		}
	}
}

// trash adds the event of a volume that has entered or left the trash.
func (d *diff) trash(was, v *membership.Volume) {
	switch {
	case was.Trash == nil && v.Trash != nil:
		d.addVolume(api.EventVolumeDeleted, was, "was deleted, and is in the trash as %s", v.Name).By = api.ByOperator
	case was.Trash != nil && v.Trash == nil:
		d.addVolume(api.EventVolumeCreated, v, "was undeleted").By = api.ByOperator
	}
}

// history adds the events of forks and rewinds.
func (d *diff) history(was, v *membership.Volume) {
	switch rewound := v.Data.Rewinds != was.Data.Rewinds; {
	case v.Data.Forked() && !was.Data.Forked():
		e := d.addVolume(api.EventVolume, v, "is stopped: it was served from older data than disk %d holds",
			v.Data.Fork.Disk)
		e.Severity, e.Outcome = api.SeverityError, api.OutcomeFailed
	case rewound && was.Data.Forked():
		e := d.addVolume(api.EventVolume, v, "has returned to its original history on %s; "+
			"hosts that had it open must unmount it", v.Data.InSync().Text())
		e.Severity = api.SeverityWarning
	case rewound:
		e := d.addVolume(api.EventVolume, v, "was rewound to the old data on %s", v.Data.InSync().Text())
		e.Severity = api.SeverityWarning
		e.By = api.ByOperator
	}
}

// addVolume adds an event whose message begins with a volume's address and name.
func (d *diff) addVolume(kind string, v *membership.Volume, format string, args ...any) *api.Event {
	o := aboutVolume(d.s, v)
	return d.add(kind, o, "%s (%s) %s", o.Address, o.Volume, fmt.Sprintf(format, args...))
}

// owner adds the event of a failover or a handoff, and later that of its completion. An owner that
// passes a volume to itself, as it does to grow or migrate the volume, is not an event.
func (d *diff) owner(was, v *membership.Volume) {
	if was.Data.Epoch == v.Data.Epoch {
		if v.Data.Active && d.moved[v.ID()] {
			delete(d.moved, v.ID())
			owner := d.s.NodeName(v.Data.Owner)
			d.addVolume(api.EventServing, v, "is served by %s", owner).Node = owner
		}
		return
	}
	from, to := d.s.NodeName(was.Data.Owner), d.s.NodeName(v.Data.Owner)
	failed := was.Data.Released != was.Data.Epoch && !d.before.OwnerLives(was.Data)
	var e *api.Event
	switch {
	case was.Data.Epoch == 0 || v.Data.Owner == 0 || (!failed && from == to):
		return
	case was.Data.Owner == 0:
		from, failed = "", true
		e = d.addVolume(api.EventFailover, v, "was taken over by %s, after the cluster was recovered", to)
	case failed && from == to:
		e = d.addVolume(api.EventFailover, v, "was taken over again by %s, which had gone down", to)
	case failed:
		e = d.addVolume(api.EventFailover, v, "failed over from %s to %s", from, to)
	default:
		e = d.addVolume(api.EventHandoff, v, "was handed off from %s to %s", from, to)
	}
	e.FromNode, e.Node = from, to
	if n := d.s.Node(was.Data.Owner); failed {
		e.Severity = api.SeverityWarning
	} else if (v.Placed == v.Data.Owner && v.Home == 0) || (n != nil && n.Draining) {
		e.By = api.ByOperator
	}
	d.moved[v.ID()] = true
}

// redundancy adds an event for each node with disks that have dropped out of sync, or caught up.
func (d *diff) redundancy(was, v *membership.Volume) {
	before, now := was.Data.Disks().Minus(was.Data.InSync()), v.Data.Disks().Minus(v.Data.InSync())
	dropped := now.Minus(before)
	back := before.And(v.Data.InSync())
	if len(dropped)+len(back) == 0 {
		return
	}
	for i := range d.s.Nodes {
		n := &d.s.Nodes[i]
		own := d.s.DisksOf(n.ID)
		if disks := dropped.And(own); len(disks) > 0 {
			e := d.addVolume(api.EventDegraded, v, "continues without %s of %s", disks.Text(), n.Name)
			e.EventObjects, e.Severity = About(d.s, v.ID(), n.ID, disks...), api.SeverityWarning
		}
		if disks := back.And(own); len(disks) > 0 {
			e := d.addVolume(api.EventInSync, v, "is in sync again on %s of %s", disks.Text(), n.Name)
			e.EventObjects = About(d.s, v.ID(), n.ID, disks...)
		}
	}
}

// purposes says why shards migrate, and who wants that.
var purposes = map[membership.MoveReason]struct{ text, by string }{
	membership.MoveLost:      {"to rebuild a lost disk", api.ByClade},
	membership.MoveEvacuate:  {"to evacuate a disk", api.ByOperator},
	membership.MoveMakeSpace: {"to free space for another migration", api.ByClade},
	membership.MoveChosen:    {"to use the chosen class or disks", api.ByOperator},
	membership.MoveRebalance: {"to rebalance", api.ByClade},
	membership.MoveSeparate:  {"to fit its failure domain", api.ByOperator},
	membership.MoveParity:    {"to add parity", api.ByOperator},
	membership.MoveLayout:    {"to change its layout", api.ByOperator},
	membership.MoveReturn:    {"to return to its class", api.ByClade},
}

// migration adds the events of a batch of shard migrations that has been planned, or has ended.
func (d *diff) migration(was, v *membership.Volume) {
	add := func(outcome, verb string, why membership.MoveReason, shards []raid.DestShard) *api.Event {
		purpose, known := purposes[why]
		if !known {
			purpose.text, purpose.by = "of shards", api.ByClade
		}
		e := d.addVolume(api.EventMigration, v, "%s a migration %s", verb, purpose.text)
		e.Outcome, e.By = outcome, purpose.by
		if disks := raid.DestDisks(shards); len(disks) > 0 {
			e.Disks = About(d.s, 0, 0, disks...).Disks
			e.Message += fmt.Sprintf(": %s to %s", humanize.IBytes(v.ShardsMiB(shards)<<20), disks.Text())
		}
		return e
	}
	why := was.MovesFor
	if was.Planned != nil {
		why = was.Planned.Why
	}
	switch ended := migrating(was) && !migrating(v); {
	case v.Planned != nil && (was.Planned == nil || was.Planned.Gen != v.Planned.Gen):
		add(api.OutcomeStarted, "started", v.Planned.Why, v.Planned.Shards)
	case ended && was.Data.Swapped && v.Data.Active: // the cutover is final once its epoch is active
		add(api.OutcomeDone, "finished", why, nil)
	case ended:
		add(api.OutcomeCancelled, "cancelled", why, nil).By = api.ByClade
	}
}

func migrating(v *membership.Volume) bool { return v.Planned != nil || len(v.Data.Dests) > 0 }
