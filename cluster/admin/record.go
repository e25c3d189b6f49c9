package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"time"

	"clade/aoe"
	"clade/cluster/api"
	"clade/cluster/core/events"
	"clade/cluster/core/groups"
	"clade/cluster/core/wire"
	"clade/cluster/daemon/disks"
	"clade/membership"
	"clade/raid"
)

// audit records a command and its result, as an event and in the log of every node. vol is the
// volume that the command is about, or 0.
func (s *Server) audit(ctx context.Context, vol raid.VolumeID, what string, err error) {
	var about api.EventObjects
	if vol != 0 {
		about = events.About(s.stateOrEmpty(context.WithoutCancel(ctx)), vol, 0)
	}
	s.auditAbout(ctx, about, what, err)
}

// auditDisk is audit for a command that formats or attaches a device of a node; "" is this node.
func (s *Server) auditDisk(ctx context.Context, q *disks.AddRequest, node string, added uint32, err error) {
	if q.DryRun { // it has changed nothing
		return
	}
	what := describeDisk(q)
	about := api.EventObjects{Node: cmp.Or(node, s.opt.Config.Node)}
	if node != "" {
		what += " --node " + node
	}
	if disk := cmp.Or(added, q.Replace, q.Attach); disk != 0 {
		about.Disks = []uint32{disk}
	}
	s.auditAbout(ctx, about, what, err)
}

func (s *Server) auditAbout(ctx context.Context, about api.EventObjects, what string, err error) {
	e := events.Command(time.Now().UnixMilli(), what, callerOf(ctx).name, s.opt.Config.Node, err)
	e.EventObjects = about
	s.node.Said(e) // before the answer: what was done is in the log even if the node stops next
	s.wg.Go(func() { s.node.Tell(e.TimeMs, e.Message) })
}

// stateOrEmpty returns the state for the names in a record. Without it, numbers have to do.
func (s *Server) stateOrEmpty(ctx context.Context) *membership.State {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	st, err := s.node.State(ctx)
	if err != nil {
		return &membership.State{}
	}
	return st
}

// objectsOf returns what a request is about. All commands use the same JSON keys for their objects.
func objectsOf(st *membership.State, q *wire.AdminRequest) api.EventObjects {
	var keys struct {
		Vol          raid.VolumeID
		Node, Target raid.NodeID
		Disk         raid.DiskID
	}
	_ = json.Unmarshal(q.Body, &keys) // a request without these keys has no objects
	o := events.About(st, cmp.Or(q.Vol, keys.Vol), cmp.Or(keys.Node, keys.Target), keys.Disk)
	if c, creates := q.Command.(*membership.Create); creates {
		o.Volume, o.Address = events.OneLine(c.Name, membership.MaxNameBytes), st.Address(c.Slot)
	}
	return o
}

// describe says what a request asks for, in the words of clade's commands. It never has secrets: those that a cluster knows are hashes, and left out.
func describe(st *membership.State, q *wire.AdminRequest) string {
	switch q.Kind {
	case "delete", "scrub":
		text := "volume " + q.Kind + " " + st.VolumeName(q.Vol)
		if q.DeleteMode == membership.DeletePurge {
			text += " --purge"
		}
		return text
	case "snapshot":
		return describeSnapshot(st.VolumeName(q.Vol), q.Snapshot)
	case wire.KindPlanRewind:
		return ""
	case wire.KindGroup:
		return describeGroup(st, q.Group)
	case "control":
		return describeControl(st.VolumeName(q.Vol), q.Control)
	}
	if err := q.Parse(); err == nil {
		if c, ok := q.Command.(membership.Command); ok {
			return c.Text(st)
		}
	}
	return q.Kind + " " + q.Type
}

func describeGroup(st *membership.State, q *groups.Request) string {
	switch {
	case q == nil:
		return "group"
	case q.Op == groups.Rollback:
		text := "group rollback " + q.Set.String()
		if x := st.Groups.Set(q.Set); x != nil {
			text = "group rollback " + st.Groups.SetName(x)
		}
		if q.Force {
			text += " --force"
		}
		return text
	case q.Group != 0:
		return fmt.Sprintf("group snapshot %s %s", st.Groups.Name(q.Group), q.Name)
	}
	text := "group snapshot @" + q.Name + " of"
	for _, vol := range q.Volumes {
		text += " " + st.VolumeName(vol)
	}
	return text
}

func describeControl(volume string, c *aoe.ControlRequest) string {
	if c == nil {
		return "volume " + volume
	}
	switch c.Kind {
	case aoe.ControlConfigSet, aoe.ControlConfigForce:
		return fmt.Sprintf("config string of volume %s becomes %q", volume, c.Config)
	case aoe.ControlMaskEdit:
		return fmt.Sprintf("mask of volume %s changes at %d entries", volume, len(c.Directives))
	}
	return fmt.Sprintf("volume %s is reserved for %v", volume, c.MACs)
}

func describeDisk(q *disks.AddRequest) string {
	switch {
	case q.Replace != 0:
		return fmt.Sprintf("disk replace %d %s", q.Replace, q.Path)
	case q.Class != "":
		return fmt.Sprintf("disk add %s --class %.80q", q.Path, q.Class)
	case q.Attach != 0:
		return fmt.Sprintf("disk attach %d %s", q.Attach, q.Path)
	}
	return "disk add " + q.Path
}
