package sim

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
	"clade/store"
	"clade/store/raftlog"
)

// recovery injects disasters, and plays the operator who recovers the cluster after each. Data
// directories may be lost, outdated or mixed up, and some machines may be found only later. All
// decisions are made by the code behind clade recover.
type recovery struct {
	w       *world
	rnd     random
	backups []backup
	founded int
	accepts bool // the operator passes --accept-loss instead of looking for missing disks
	gaveUp  bool // a loss was accepted, so the missing nodes must stay off: their disks could still serve
}

// backup is an earlier copy of a data directory.
type backup struct {
	host int
	directory
}

// recoveries is the safety phase of a run that recovers.
func (w *world) recoveries() {
	r := &recovery{w: w, rnd: newRandom(w.shape.seed, "recover")}
	r.backUp()
	w.runUntil(w.sched.nowNs+r.rnd.between(100, 1500)*ms, nil)
	for again := true; again; again = r.founded < 4 && r.rnd.chance(0.35) {
		if g := w.operator.grouper; g != nil && r.rnd.chance(0.7) {
			g.awaitUnsaved()
		}
		r.disaster()
		w.runUntil(w.sched.nowNs+r.rnd.between(1, 1500)*ms, nil)
	}
	w.inject.stop()
	r.reunite()
}

// backUp copies a data directory from time to time.
func (r *recovery) backUp() {
	r.w.sched.after(r.rnd.delay(300*ms), func() {
		h := pick(r.rnd, r.w.hosts...)
		if h.cluster == r.w.cluster {
			d := h.directory
			d.log = h.log.Clone()
			r.backups = append(r.backups, backup{h.index, d})
			r.backups = r.backups[max(0, len(r.backups)-6):]
		}
		r.backUp()
	})
}

// disaster stops the nodes one by one, destroys some data directories, and recovers the cluster.
func (r *recovery) disaster() {
	w := r.w
	w.inject.calm = true
	w.note("disaster")
	r.accepts = generation(w.shape.seed) >= genSpares && r.rnd.chance(0.5) && !w.shape.volumes[0].snapshots &&
		!w.shape.volumes[0].grouped
	spread := pick(r.rnd, 0, 0, 20*ms, 800*ms) // the last nodes may keep serving for a while
	if w.shape.damage {
		spread = 0
	}
	for _, i := range r.rnd.Perm(len(w.hosts)) {
		w.hosts[i].halt(r.rnd.chance(0.5))
		w.runUntil(w.sched.nowNs+r.rnd.delay(spread), nil)
	}
	for _, h := range w.hosts { // a scheduled restart may have happened in between
		h.halt(true)
	}
	var there, away []*host
	for _, i := range r.rnd.Perm(len(w.hosts)) {
		h := w.hosts[i]
		r.lose(h)
		if r.rnd.chance(0.3) && (!w.shape.damage || w.atlas.victim(i)) {
			away = append(away, h)
		} else {
			there = append(there, h)
		}
	}
	for !r.recover(there) {
		if len(away) == 0 && !r.accepts && r.lossIsUnavoidable() {
			r.accepts = true
			continue
		}
		if len(away) == 0 {
			w.fail("all machines are there, and the cluster is not recovered")
		}
		w.count.hit("another machine brought")
		there, away = append(there, away[0]), away[1:]
	}
	for _, h := range there {
		h.startIn(r.rnd.delay(100 * ms))
	}
	for _, h := range away {
		w.count.hit("machine withheld")
		// If two machines hold copies of one data directory, only one of them may run.
		if w.nodeIn(h.cluster, h.node) != h || h.lost || r.gaveUp || r.rnd.chance(0.2) {
			continue
		}
		w.count.hit("former node returns")
		h.startIn(r.rnd.delay(second))
	}
	w.inject.calm = false
}

// lossIsUnavoidable reports whether a recovery may need --accept-loss although all machines take
// part: nobody knows what only a damaged or replaced disk held.
func (r *recovery) lossIsUnavoidable() bool {
	return r.w.history.exempt.when(unavoidableLoss, r.w.shape.damage || r.w.count.counts["spare disk used"] > 0)
}

// recoveredBefore reports whether an earlier recovery can look like a drill, because one of the
// previous nodes ran after it. The operator knows that it was none.
func (r *recovery) recoveredBefore() bool { return r.w.history.exempt.when(notADrill, r.founded > 0) }

// halt stops a host, which stays off until it is started explicitly.
func (h *host) halt(power bool) {
	if power || h.frozen || h.proc == nil {
		h.powerLoss(0)
	} else {
		h.crashNow()
	}
	h.downs++
}

// lose randomly deletes a host's data directory, replaces it with a backup, or leaves it intact.
func (r *recovery) lose(h *host) {
	hit := func(what string) {
		r.w.count.hit(what)
		r.w.note("node %d: %s", h.index+1, what)
	}
	switch x := r.rnd.IntN(10); {
	case x < 5:
		hit("directory deleted")
		h.lost = true
	case x < 8 && len(r.backups) > 0:
		b := pick(r.rnd, r.backups...)
		if b.host == h.index {
			hit("directory rolled back")
		} else {
			hit("directory of another node")
		}
		h.directory = b.directory
		h.log = b.log.Clone()
	}
}

// find adds a machine and its disks to f, and returns the metadata that clade recover finds there.
func (r *recovery) find(h *host, at int, f *membership.Recovery) (out []membership.Source) {
	f.Nodes = append(f.Nodes, membership.RecoveryNode{Name: fmt.Sprintf("n%d", h.index+1),
		Key: r.key(h), Witness: h.witness, Info: r.w.nodeInfo(h.index)})
	if !h.lost {
		l, err := membership.ReadLog(h.log)
		if err != nil {
			r.w.fail("node %d: %v", h.index+1, err)
		}
		stored, _ := h.log.Meta(membership.DivergenceKey)
		divergence, err := membership.DecodeDivergence(stored)
		if err != nil {
			r.w.fail("node %d: %v", h.index+1, err)
		}
		out = append(out, membership.Source{Where: fmt.Sprintf("log of node %d", h.index+1), Log: l,
			Cluster: h.cluster, Node: h.node, Machine: at, Divergence: divergence})
	}
	for _, d := range h.disks {
		found, err := store.ReadSurvey(d.dev)
		if err != nil {
			r.w.fail("disk %d: %v", d.number, err)
		}
		x := membership.FoundDisk{UUID: found.Identity.UUID, Cluster: found.Identity.Cluster, Gen: found.Identity.AttachGen, Node: at}
		for _, v := range found.Volumes {
			y := membership.FoundVolume{ID: v.ID, Fence: v.Fence, Damaged: v.Damaged,
				InSyncList: v.InSyncList, Shards: len(v.Shards), LastSeq: v.LastSeq}
			for _, s := range v.Shards {
				y.Gen = max(y.Gen, s.Gen)
			}
			x.Volumes = append(x.Volumes, y)
		}
		f.Disks = append(f.Disks, x)
		for _, raw := range found.Copies {
			if c, err := membership.DecodeBackup(raw); err == nil {
				out = append(out, membership.Source{Where: fmt.Sprintf("disk %d", d.number), Copy: c,
					Machine: at, Disk: x.UUID})
				break
			}
		}
	}
	return out
}

// survey returns what clade recover finds on some machines.
func (r *recovery) survey(there []*host) (f *membership.Recovery, sources []membership.Source) {
	f = &membership.Recovery{Cluster: membership.UUID{'f', byte(r.founded + 1)}}
	for i, h := range there {
		sources = append(sources, r.find(h, i, f)...)
	}
	return f, sources
}

func (r *recovery) key(h *host) membership.UUID {
	return membership.UUID{'k', byte(h.index), byte(r.founded + 1)}
}

// recover recovers the cluster from the given machines. It reports false if more are needed.
func (r *recovery) recover(there []*host) bool {
	w := r.w
	if len(there) == 0 {
		return false
	}
	f, sources := r.survey(there)
	chosen, err := membership.Choose(sources)
	if drill := (*membership.DrillError)(nil); errors.As(err, &drill) && r.recoveredBefore() {
		sources = slices.DeleteFunc(sources, func(x membership.Source) bool {
			return slices.ContainsFunc(drill.Former, func(y membership.Source) bool { return x.Where == y.Where })
		})
		chosen, err = membership.Choose(sources)
	}
	switch {
	case errors.Is(err, membership.ErrNoSource):
		return false
	case err != nil:
		w.fail("choice of a state: %v", err)
	}
	if _, lives := chosen.HasQuorum(sources); lives {
		w.count.hit("nothing to recover, until more was lost")
		for _, h := range there {
			h.lost = true
		}
		return r.recover(there)
	}
	r.gaveUp = false
	var older []membership.Fate
	for _, x := range chosen.Copy.State.Fates(f) {
		if x.Loss == membership.LossNewer && r.accepts {
			older = append(older, x)
		} else if x.Loss != membership.LossNone && w.shape.clones() && len(there) == len(w.hosts) &&
			w.history.unused(x.ID) {
			w.operator.doomed[x.ID] = true
		} else if x.Loss != membership.LossNone {
			w.note("volume %d: loss %q without disks %v", x.ID, x.Loss, x.Missing)
			return false
		}
	}
	s, snap, err := chosen.Recover(f)
	if err != nil {
		w.fail("recovery: %v", err)
	}
	w.note("cluster recovered on %d machines from %s: %s", len(there), chosen.Where, chosen.Why)
	w.count.hit("cluster recovered")
	for _, x := range older {
		r.gaveUp = true
		w.count.hit("newer writes given up")
		w.note("volume %d goes on without what only disks %v may hold", x.ID, x.Missing)
		h := w.history.volume(x.Volume.Slot, uint64(x.ID))
		h.losses.backs = append(h.losses.backs, goneBack{w.checks.wholeNs[x.ID], w.sched.nowNs})
	}
	if r.founded++; r.founded > 1 {
		w.count.hit("cluster recovered again")
	}
	return r.settle(there, f.Cluster, s, snap)
}

// settle writes the recovered cluster to each machine: first the data directory, then the disks.
// The power may fail at any step. The recovery then either resumes, or is lost and starts over.
func (r *recovery) settle(there []*host, id membership.UUID, s *membership.State, snap *raftpb.Snapshot) bool {
	w := r.w
	cut := -1
	if r.rnd.chance(0.3) && !w.history.forked { // the second attempt would not choose a history
		cut = r.rnd.IntN(2 * len(there))
	}
	step := 0
	for i, h := range there {
		log := raftlog.NewMemory()
		if i == 0 {
			if err := log.Write(raftlog.Batch{Snapshot: snap}); err != nil {
				panic(err)
			}
			w.cluster = id
			w.checks.refounded(s)
			for _, v := range s.Volumes {
				w.history.volume(v.Slot, uint64(v.ID())).control.refounded(&v.Control, w.history.lastNs, w.sched.nowNs, len(there) == len(w.hosts))
			}
		}
		h.directory = directory{node: s.Nodes[i].ID, cluster: id,
			ancestors: append([]membership.UUID{s.Cluster}, s.Recoveries.Ancestors...), log: log,
			state: h.state}
		h.lost = false
		for _, d := range h.disks {
			if step++; step == cut {
				w.count.hit("power lost while founding")
				if r.rnd.chance(0.5) {
					for _, h := range there {
						h.lost = true
					}
					return r.recover(there)
				}
				continue // this disk gets its new identity when its node opens it
			}
			if row := s.DiskUUID(d.uuid); row != nil {
				d.id, d.gen, d.cluster = row.NumberAfterRecovery(d.id), row.AttachGen, id
				if !row.KnownAs(d.id) && w.called[d.id] == d { // the number belongs to its predecessor again
					delete(w.called, d.id)
				}
				if err := store.SetIdentity(d.dev, d.identity()); err != nil {
					w.fail("disk %d: %v", d.number, err)
				}
			}
		}
	}
	return true
}

// reunite joins the machines that missed the recovery, and attaches their disks.
func (r *recovery) reunite() {
	w := r.w
	for _, h := range w.hosts {
		if h.cluster != w.cluster || h.lost {
			h.halt(false)
			h.directory = directory{cluster: w.cluster, log: raftlog.NewMemory(), state: h.state}
			h.off, h.lost = true, false
			r.join(h)
		} else if rack := w.shape.topology.rackOf(h.index); rack != "" {
			r.label(h, rack)
		}
	}
}

// label gives a machine its rack again. The metadata no longer knows the rack of a machine that was
// missing in an earlier recovery; any other machine must have kept its rack.
func (r *recovery) label(h *host, rack string) {
	r.w.operator.want(&task{
		what: fmt.Sprintf("machine %d is in rack %s", h.index+1, rack),
		done: func(s *membership.State) bool { return s.Node(h.id()) != nil && s.Node(h.id()).Rack == rack },
		next: func(*membership.State) wire.AdminRequest {
			if r.founded == 1 {
				r.w.fail("the recovery has lost the rack of machine %d", h.index+1)
			}
			return proposal("set_rack", &membership.SetRack{Node: h.id(), Rack: rack})
		},
	})
}

func (r *recovery) join(h *host) {
	o := r.w.operator
	key := membership.UUID{'j', byte(h.index)}
	row := func(s *membership.State) *membership.Node {
		i := slices.IndexFunc(s.Nodes, func(n membership.Node) bool { return n.Key == key })
		if i < 0 {
			return nil
		}
		return &s.Nodes[i]
	}
	o.want(&task{
		what: fmt.Sprintf("machine %d joins the new cluster", h.index+1),
		done: func(s *membership.State) bool {
			n := row(s)
			if n != nil {
				h.node = n.ID
			}
			return n != nil
		},
		next: func(s *membership.State) wire.AdminRequest {
			secret := membership.Hash(sha256.Sum256(fmt.Appendf(nil, "machine %d", h.index)))
			if s.Invited(secret, 0) != nil {
				return proposal("node_invite", &membership.NodeInvite{Invite: membership.Invite{Secret: secret, UntilMs: 1}})
			}
			return proposal("node_join", &membership.NodeJoin{Name: fmt.Sprintf("m%d", h.index+1), Key: key,
				Witness: h.witness, Node: r.w.nodeInfo(h.index), Secret: secret,
				Rack: r.w.shape.topology.rackOf(h.index)})
		},
		then: func() {
			h.off = false
			h.start()
			r.w.sched.after(0, func() {
				for _, d := range h.disks {
					r.attach(d)
				}
			})
		},
	})
}

// attach attaches a disk of the previous cluster to the recovered cluster.
func (r *recovery) attach(d *hostDisk) {
	r.w.operator.want(&task{
		what: fmt.Sprintf("disk %d is attached", d.number),
		done: func(s *membership.State) bool {
			row := s.DiskUUID(d.uuid)
			return row != nil && row.Node == d.h.id() && row.State == membership.DiskOK
		},
		next: func(s *membership.State) wire.AdminRequest {
			row := s.DiskUUID(d.uuid)
			if row == nil { // it held nothing
				d.forget()
				return proposal("disk_add", r.w.diskAdd(d))
			}
			d.named = true
			return proposal("disk_attach", &membership.DiskAttach{Disk: row.ID, Node: d.h.id(), Gen: row.AttachGen})
		},
		then: func() {
			if p := d.h.proc; p != nil {
				p.disks.use(d)
			}
		},
	})
}

// forget resets a disk's identity to that of a new disk, as clade disk add does.
func (d *hostDisk) forget() {
	if d.id == 0 {
		return
	}
	d.id, d.gen, d.cluster = 0, 0, d.h.cluster
	if err := store.SetIdentity(d.dev, d.identity()); err != nil {
		d.h.w.fail("disk %d: %v", d.number, err)
	}
}

// nodeIn returns the host that runs the given node of a cluster, or nil.
func (w *world) nodeIn(cluster membership.UUID, id raid.NodeID) *host {
	for _, h := range w.hosts {
		if h.node == id && h.cluster == cluster {
			return h
		}
	}
	return nil
}

// ownerOf returns the running process of a volume's owner, or nil.
func (w *world) ownerOf(v *raid.Volume) *process {
	if h := w.nodeIn(w.cluster, v.Owner); h != nil {
		return h.proc
	}
	return nil
}

// current reports whether a process belongs to the most recently recovered cluster.
func (p *process) current() bool { return p.h.cluster == p.w.cluster }
