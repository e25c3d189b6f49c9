package core

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"clade/aoe"
	"clade/cluster/core/mapped"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/membership/plan"
	"clade/raid"
)

// adminTable holds the operators' requests in progress at this node.
type adminTable struct {
	open []adminOpen
	news replicationNews
}

type adminOpen struct {
	ids  []uint64 // ids of its proposals: the first to apply ends the request
	req  wire.AdminRequest
	atNs int64
	sent int64

	repeatedNs int64 // when the node that forwards it last did so

	current bool // this node has applied everything that was committed before the request came: see adminStep
	fence   fenceWait
	survey  rewindSurvey

	notAhead []raid.NodeID // the nodes that have confirmed a lag check
}

func (a *adminOpen) is(r *wire.AdminRequest) bool { return a.req.From == r.From && a.req.ID == r.ID }

func (t *adminTable) forget(r wire.AdminRequest) {
	t.open = slices.DeleteFunc(t.open, func(a adminOpen) bool { return a.is(&r) })
}

// ended returns the request that another node has answered.
func (t *adminTable) ended(self raid.NodeID, out wire.AdminReply) (r wire.AdminRequest, ok bool) {
	i := slices.IndexFunc(t.open, func(a adminOpen) bool { return a.is(&wire.AdminRequest{From: self, ID: out.ID}) })
	if i < 0 {
		return r, false
	}
	return t.open[i].req, true
}

// sent notes when a request was last acted on, and the id of its proposal, if there is one.
func (t *adminTable) sent(nowNs int64, r wire.AdminRequest, id uint64) {
	for i := range t.open {
		if a := &t.open[i]; a.is(&r) {
			a.sent = nowNs
			if id != 0 {
				a.ids = append(a.ids, id)
			}
		}
	}
}

// applied returns the request whose command has applied, and the answer to it.
func (t *adminTable) applied(r *membership.Result, s *membership.State) (q wire.AdminRequest, out wire.AdminReply,
	ok bool) {
	i := slices.IndexFunc(t.open, func(a adminOpen) bool { return slices.Contains(a.ids, r.ID) })
	if i >= 0 && t.open[i].req.Kind != "propose" && r.Type == (&membership.NodeDead{}).CommandType() {
		a := &t.open[i]
		a.current, a.ids, a.sent = true, nil, 0
		return q, out, false
	}
	if i < 0 || (t.open[i].req.Kind == "delete" && !r.OK()) { // the volume got a new owner first: adminStep tries again
		return q, out, false
	}
	if t.open[i].accessApplied(r) {
		return q, out, false
	}
	out = wire.AdminReply{Node: r.Node, Disk: r.Disk, Volume: r.Volume}
	if r.Err != nil {
		out.Err, out.Code = r.Err.Error(), refusal.CodeOf(r.Err)
	} else if r.Type == (&membership.Grow{}).CommandType() {
		out.Grows = &r.Grows
	}
	if d := s.Disk(r.Disk); d != nil {
		out.Gen = d.AttachGen
	}
	return t.open[i].req, out, true
}

const (
	adminMax       = 256
	adminTimeoutNs = 10 * second
	adminRetryNs   = second
)

var errVolumeGone = refusal.WithCode(refusal.NotFound, errors.New("this volume does not exist any more"))

// Admin starts an operator's request. Its reply comes in a later Turn, after ten seconds at the
// latest unless it is Patient.
func (n *Node) Admin(nowNs int64, r wire.AdminRequest) {
	n.tick(nowNs)
	r.From, r.Call, r.ID, r.Index = n.opt.ID, r.ID, n.ready.ids.next(), 0
	if r.Control != nil { // a tag and digest of its own, by which Raft recognizes repetitions of this request only
		c := *r.Control
		id := n.ready.ids.next()
		c.Src = aoe.MAC{}
		binary.BigEndian.PutUint32(c.Tag[:], uint32(id))
		binary.BigEndian.PutUint64(c.Digest[:], id)
		binary.BigEndian.PutUint64(c.Digest[8:], uint64(n.opt.ID))
		r.Control = &c
	}
	n.adminFrom(r)
}

func (n *Node) adminFrom(r wire.AdminRequest) {
	if r.Kind == wire.KindReplicationNews {
		lead, _ := n.group.Leader()
		n.admin.news.take(n.now, r, lead, &n.peers, n.group.State())
		if r.From == n.opt.ID {
			n.adminEnd(r, wire.AdminReply{})
		}
		return
	}
	if i := slices.IndexFunc(n.admin.open, func(a adminOpen) bool { return a.is(&r) }); i >= 0 {
		n.admin.open[i].repeatedNs = n.now
		return // repeated by the node that received it from the operator
	}
	if len(n.admin.open) >= adminMax {
		n.adminEnd(r, wire.AdminReply{Err: "too many concurrent requests: try again"})
		return
	}
	a := adminOpen{req: r, atNs: n.now}
	err := n.Removed()
	switch {
	case err != nil:
	case n.ready.outdated() && r.Kind != "propose" && r.Kind != wire.KindLagCheck:
		err = n.ready.check(&membership.Takeover{}) // the other requests need a served volume
	case r.Kind == wire.KindGroup:
		err = r.Group.Check(r.DryRun)
	case r.DryRun:
		err = mayDryRun(&r)
	case r.Kind == "propose":
		err = a.req.Parse()
		if c, ok := a.req.Command.(*membership.Create); ok && err == nil {
			c.Prefer(n.group.State(), n.reach())
			err = refusal.WithCode(refusal.Exists, mayCreate(&n.san, n.now, n.front.Known.Addresses, c.Slot))
		}
		if c, ok := a.req.Command.(*membership.GroupClone); ok {
			own := *c // its disks will be narrowed, and the caller may reuse its request
			own.Clones, a.req.Command = slices.Clone(c.Clones), &own
			for _, m := range c.Clones {
				err = cmp.Or(err, refusal.WithCode(refusal.Exists,
					mayCreate(&n.san, n.now, n.front.Known.Addresses, m.Volume.Slot)))
			}
		}
	case r.Kind == "control" && r.Control == nil:
		err = errors.New("the request contains no change")
	case r.Kind == "snapshot":
		if err = mapped.CheckSnapshot(r.Snapshot); err != nil {
			break
		}
		switch q := *r.Snapshot; q.Op {
		case wire.SnapshotShow:
			err = mayCreate(&n.san, n.now, n.front.Known.Addresses, membership.Slot(*q.Slot))
		case wire.SnapshotClone:
			q.Clone = new(*q.Clone) // its disks will be narrowed, and the caller may reuse its request
			a.req.Snapshot = &q
			err = refusal.WithCode(refusal.Exists, mayCreate(&n.san, n.now, n.front.Known.Addresses,
				q.Clone.Volume.Slot))
		}
	case r.Kind == "delete" || r.Kind == "control" || r.Kind == "scrub" || r.Kind == wire.KindPlanRewind:
	case r.Kind == wire.KindLagCheck:
	case r.Kind == kindFence && r.Index != 0:
	default:
		err = fmt.Errorf("unknown request %q", r.Kind)
	}
	if n.onlyStarting(err) {
		err = refusal.WithCode(refusal.NoAnswer, errors.New("the node is still starting: try again"))
	}
	if err != nil {
		n.adminEnd(r, wire.Failed(err))
		return
	}
	n.admin.open = append(n.admin.open, a)
	n.adminStep()
}

// onlyStarting reports whether a feature seems to be missing because the node has yet to apply its
// Raft log. Clients would take needs_upgrade as final.
func (n *Node) onlyStarting(err error) bool {
	return errors.Is(err, membership.ErrFeature) && (n.group.State().FeatureLevel == 0 || n.group.Replaying())
}

// mayDryRun refuses a dry run that an owner might take for the real request.
func mayDryRun(r *wire.AdminRequest) error {
	switch {
	case r.Kind != "delete" && (r.Kind != "snapshot" || !mapped.HasDryRun(r.Snapshot)):
		return fmt.Errorf("this request has no dry run: %w", membership.ErrInvalid)
	case r.Kind == "delete":
		return nil
	}
	return mapped.CheckSnapshot(r.Snapshot)
}

// Removed returns an error if this node was removed from the cluster, or has halted. The error
// says what an operator can do instead.
func (n *Node) Removed() error {
	if n.Divergence() != nil {
		return fmt.Errorf("%w; see: clade status", membership.ErrDiverged)
	}
	s := n.group.State()
	if !s.Former(n.opt.ID) {
		return nil
	}
	var members []string
	for _, m := range s.Nodes[:min(len(s.Nodes), 3)] {
		members = append(members, fmt.Sprintf("%s (%s)", m.Name, m.Addr))
	}
	return fmt.Errorf("this node was removed from the cluster, so it cannot change anything; ask a member: %s",
		strings.Join(members, ", "))
}

// adminEnd replies to a request and forgets it.
func (n *Node) adminEnd(r wire.AdminRequest, out wire.AdminReply) {
	n.admin.forget(r)
	if r.Index != 0 && out.Err != "" {
		out = unfenced(n.group.State(), &r)
	}
	out.ID = r.ID
	if r.From == n.opt.ID {
		out.ID = r.Call
		n.ready.Admin = append(n.ready.Admin, out)
		return
	}
	n.peers.control(n.group.State(), r.From, &wire.PeerMessage{AdminReply: &out})
}

// adminStep executes the open requests, and repeats them every second, because a proposal may be
// lost; the guards make a repeated one harmless. A request that is too old ends with an error.
func (n *Node) adminStep() {
	lead, _ := n.group.Leader()
	for _, a := range slices.Clone(n.admin.open) {
		if a.expired(n) {
			n.adminEnd(a.req, wire.AdminReply{Err: n.whyNoAnswer(&a, lead), Code: refusal.NoAnswer})
			continue
		}
		if !accessStep(n, &a.req) || (a.sent != 0 && n.now-a.sent < adminRetryNs) || lead == 0 {
			continue
		}
		if a.req.Kind != "propose" && a.req.Vol >= n.group.State().NextVolume && !a.current {
			// Other nodes may know the volume already, and "not found" would pass for "deleted".
			// This command has no effect, as no node holds term 0, but once it has applied here, so
			// has everything that was committed before the request.
			id, _ := n.ready.propose(&membership.NodeDead{Node: n.opt.ID}) // it is repeated
			n.admin.sent(n.now, a.req, id)
			continue
		}
		if c := placementOf(&a.req, n.group.State().Volume(a.req.Vol), n.reach); c != nil && a.sent == 0 {
			p, settled := freeRunsOf(n.viewOfNodes(n.now))
			if !settled && n.now-a.atNs < freeSpaceWaitNs {
				continue
			}
			if err := c.FitFreeRuns(n.group.State(), p); err != nil {
				n.adminEnd(a.req, wire.Failed(err))
				continue
			}
		}
		n.admin.sent(n.now, a.req, 0)
		switch a.req.Kind {
		case "delete":
			n.deleteVolume(a, lead)
		case "control", "scrub", "snapshot":
			n.askOwner(a.req)
		case wire.KindLagCheck:
			askLogEnds(n, a.req)
		case wire.KindPlanRewind:
			n.surveyStep(a.req)
		case wire.KindGroup:
			n.leader.groups.ask(n, a.req, lead)
		default:
			if c, ok := a.req.Command.(*membership.Handoff); ok && !n.mayHandOff(a.req, c, lead) {
				continue
			}
			id, err := n.ready.propose(a.req.Command)
			if n.onlyStarting(err) {
				continue
			}
			if errors.Is(err, membership.ErrFeature) || errors.Is(err, membership.ErrNoSpace) ||
				errors.Is(err, membership.ErrInvalid) {
				n.adminEnd(a.req, wire.Failed(err))
			} else if err == nil {
				n.admin.sent(n.now, a.req, id)
			}
		}
	}
}

// mayHandOff reports whether this node may propose an operator's handoff. Only the leader does, and
// it refuses if the target cannot serve the volume: otherwise the owner would release the volume
// before that is found out.
func (n *Node) mayHandOff(r wire.AdminRequest, c *membership.Handoff, lead raid.NodeID) bool {
	if lead != n.opt.ID {
		if r.From == n.opt.ID {
			r.Body, _ = json.Marshal(c) // a struct of numbers: this cannot fail
			n.peers.control(n.group.State(), lead, &wire.PeerMessage{Admin: &r})
		}
		return false
	}
	v := n.group.State().Volume(c.Vol)
	to := n.group.State().Node(c.Target)
	if v == nil || to == nil || !to.Held {
		return true // applying it returns the error
	}
	why := plan.HandoffObstacle(n.group.State(), n.leader.health(n.group.State()), v, to, n.now)
	if why != "" {
		n.adminEnd(r, wire.AdminReply{Err: fmt.Sprintf("node %q cannot serve volume %q now: %s", to.Name, v.Name, why)})
	}
	return why == ""
}

func (n *Node) whyNoAnswer(a *adminOpen, lead raid.NodeID) string {
	r := &a.req
	waited := fmt.Sprintf("%d s", (n.now-a.atNs)/second)
	s := n.group.State()
	mv := s.Volume(r.Vol)
	logNs := n.lease.Log.Times(n.now).LastNs
	switch {
	case lead == 0 && s.Voters.Majority(func(id raid.NodeID) bool { return id == n.opt.ID || n.Hears(id, n.now) }):
		return "the cluster has no leader yet, and is electing one: see clade status, then try again"
	case lead == 0:
		return "the cluster has no leader, so it has no quorum: start more of its nodes, then try again"
	case logNs > second:
		return fmt.Sprintf("no answer in %s, because a write to this node's Raft log takes %d ms; "+
			"the request may still take effect: see clade status", waited, logNs/ms)
	case r.Kind == wire.KindGroup:
		return "the group has not finished in " + waited +
			", and may still do so; see clade group list, and clade status"
	case r.Kind == wire.KindPlanRewind:
		return "a disk of the volume has not answered in " + waited +
			"; see clade status, and detach the disk if it hangs"
	case r.Kind != "delete" && mv != nil && mv.Resting():
		return fmt.Sprintf("the site is switched off, so volume %q is not served; to switch it on: clade site on",
			mv.Name)
	case r.Kind == "snapshot" && mv != nil && mv.Data.Active:
		return fmt.Sprintf("volume %q has not answered in %s: it may be suspended, or wait for a disk; "+
			"see clade status, and clade snapshot list", mv.Name, waited)
	case (r.Kind == "control" || r.Kind == "scrub" || r.Kind == "snapshot") && mv != nil && !mv.Data.Active:
		return fmt.Sprintf("volume %q is not served now, and this needs its owner; see clade status", mv.Name)
	}
	return "no answer in " + waited + ": is there a quorum? See clade status"
}

// askOwner sends the volume's owner what only the owner can do: a pass of scrubbing, or a change of
// the config string, mask or reservation, because only the owner knows when all writes admitted
// before it have ended (B: C19).
func (n *Node) askOwner(r wire.AdminRequest) {
	mv := n.group.State().Volume(r.Vol)
	switch {
	case mv == nil:
		n.adminEnd(r, wire.Failed(errVolumeGone))
	case mv.Trash != nil && r.Kind == "snapshot" && !allowedInTrash(r.Snapshot):
		n.adminEnd(r, wire.Failed(n.group.State().CheckNotTrashed(r.Vol)))
	case !n.group.State().OwnerLives(mv.Data): // usually for milliseconds, as whenever its pool grows
		n.admin.sent(n.now-adminRetryNs+askAgainNs, r, 0)
	case mv.Data.Owner != n.opt.ID:
		if r.From == n.opt.ID {
			n.peers.control(n.group.State(), mv.Data.Owner, &wire.PeerMessage{Admin: &r})
		} else if r.Kind == "snapshot" {
			// The next owner executes it; if the volume came back, it would be executed again.
			n.admin.forget(r)
		}
	default:
		v := n.vols.of(r.Vol)
		if r.Kind == "snapshot" {
			n.admin.sent(n.now-adminRetryNs+askAgainNs, r, 0)
		}
		if v != nil {
			v.Wake()
		}
		switch {
		case v == nil || !v.Serving() || !n.lease.Valid(n.now):
		case r.Kind == "snapshot":
			if err := v.askSnapshot(r, n.group.State(), n.reach(), &n.ready); err != nil {
				n.adminEnd(r, wire.Failed(err))
			}
			n.takeFront()
		case r.Kind == "scrub":
			v.Scrub()
			n.adminEnd(r, wire.AdminReply{Volume: r.Vol})
		default:
			n.front.Control(v.Volume, r)
			n.takeFront()
		}
	}
}
