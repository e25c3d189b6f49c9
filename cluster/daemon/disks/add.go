package disks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"
	"uuid"

	"clade/cluster/core/diskpolicy"
	"clade/cluster/core/wire"
	"clade/cluster/daemon/disks/runner"
	"clade/cluster/daemon/inbox"
	"clade/cluster/local/clock"
	"clade/cluster/local/diskformat"
	"clade/cluster/local/ownuse"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
	"clade/store"
)

// AddRequest asks a node to use a disk.
type AddRequest struct {
	Path      string `json:"path"`
	Force     bool   `json:"force"`                // destroy what the disk holds
	SizeBytes uint64 `json:"size_bytes,omitempty"` // make a file of that size if there is none
	Replace   uint32 `json:"replace,omitempty"`    // replace this disk, which is lost, or works
	DryRun    bool   `json:"dry_run,omitempty"`    // only check whether it would be refused
	// Destroy confirms data on the disk that a cluster may still need, in the words of the refusal.
	Destroy []string     `json:"destroy,omitempty"`
	Attach  uint32       `json:"attach,omitempty"`  // it is this disk, moved: use it with all its data
	Missing raid.DiskSet `json:"missing,omitempty"` // with Attach: see membership.DiskAttach
	// GiveUp names volumes whose data are lost with that disk.
	GiveUp []raid.VolumeID `json:"give_up,omitempty"`

	Class membership.DiskClass `json:"class,omitempty"` // empty: the detected one

	Listed bool `json:"-"` // see diskformat.Consent
}

// Add formats a disk, attaches it to this node, and begins to use it. If it is refused, a file that was made for it is removed: it takes up room,
// and the next attempt might ask for another size.
func (m *Manager) Add(ctx context.Context, q AddRequest) (diskformat.Added, error) {
	if m.opt.ID.Witness {
		return diskformat.Added{}, refusal.New("give the disk to another node", "a witness has no disks")
	}
	if q.DryRun && q.Attach != 0 {
		return diskformat.Added{}, refusal.New("", "attaching a disk has no dry run")
	}
	if _, twice := m.adding.LoadOrStore(q.Path, true); twice { // two requests at once would take and remove each other's file
		return diskformat.Added{}, refusal.New("wait for that to finish", "disk %s is being added already", q.Path)
	}
	defer m.adding.Delete(q.Path)
	_, err := os.Stat(q.Path)
	made := q.SizeBytes > 0 && errors.Is(err, fs.ErrNotExist)
	reply, err := m.add(ctx, q)
	var refused *refusal.Error
	if made && (q.DryRun || errors.As(err, &refused)) {
		if rerr := os.Remove(q.Path); !errors.Is(rerr, fs.ErrNotExist) {
			err = errors.Join(err, rerr)
		}
	}
	return reply, err
}

func (m *Manager) add(ctx context.Context, q AddRequest) (diskformat.Added, error) {
	path := q.Path
	if !filepath.IsAbs(path) {
		return diskformat.Added{}, refusal.New("", "disk path %q is not absolute", path)
	}
	if err := m.awaitLeader(ctx); err != nil {
		return diskformat.Added{}, err
	}
	if err := m.checkCount(ctx, q); err != nil {
		return diskformat.Added{}, err
	}
	if q.SizeBytes > 0 {
		if err := diskformat.MakeFile(path, q.SizeBytes); err != nil {
			return diskformat.Added{}, err
		}
	}
	var shelves []uint16
	if err := m.opt.Inbox.Do(ctx, func() { shelves = m.opt.Node.State().Addresses().Numbers() }); err != nil {
		return diskformat.Added{}, err
	}
	if err := ownuse.RefuseDisk(path, m.opt.ID.Cluster, append(shelves, m.opt.ID.Shelf)...); err != nil {
		return diskformat.Added{}, err
	}
	// A path that is already in use would fail at its lock, with a message that explains nothing.
	used, closed := "", (<-chan struct{})(nil)
	if err := m.opt.Inbox.Do(ctx, func() { used, closed = m.inUse(path) }); err != nil {
		return diskformat.Added{}, err
	}
	if closed != nil {
		select {
		case <-closed:
		case <-ctx.Done():
			return diskformat.Added{}, ctx.Err()
		}
	}
	if used != "" {
		next := ""
		if q.Replace != 0 {
			next = "name another device. If this one was enlarged, clade status says how to use its new space"
		}
		return diskformat.Added{}, refusal.New(next, "disk %s is in use by this node: %s", path, used)
	}
	others, err := m.others(ctx, path)
	if err == nil {
		err = others.refusePath(path)
	}
	if err != nil {
		return diskformat.Added{}, err
	}
	if q.Attach != 0 {
		return m.attachDisk(ctx, path, &q, others)
	}
	return m.takeNew(ctx, q, others)
}

// checkCount refuses an additional disk on a full node. Replacing a disk, and attaching one of a
// lost node, are repairs and always possible.
func (m *Manager) checkCount(ctx context.Context, q AddRequest) error {
	if q.Replace != 0 || q.Attach != 0 {
		return nil
	}
	disks, err := inbox.Ask(ctx, m.opt.Inbox, func() int { return len(m.opt.Node.State().DisksOf(m.opt.ID.Node)) })
	return cmp.Or(err, diskformat.CheckCount(disks+1))
}

// takeNew formats a device that this node does not use, unless that would destroy data without consent, and begins to use it.
func (m *Manager) takeNew(ctx context.Context, q AddRequest, others others) (diskformat.Added, error) {
	path := q.Path
	works, err := m.works(ctx, raid.DiskID(q.Replace))
	if err != nil {
		return diskformat.Added{}, err
	}
	level, err := inbox.Ask(ctx, m.opt.Inbox, func() int { return m.opt.Node.State().FeatureLevel })
	if err == nil {
		err = diskformat.CheckClass(q.Class, level)
	}
	if err != nil {
		return diskformat.Added{}, err
	}
	old := raid.DiskID(q.Replace)
	if works { // then the device is added like any other
		q.Replace = 0
	}
	p, err := diskformat.Probe(path, m.opt.ID.Cluster)
	if err != nil {
		return diskformat.Added{}, err
	}
	p.Classify(q.Class, level)
	// Check first what --force would destroy, so that no advice to use it concerns the only copy of data.
	var lost membership.DiskReplace
	if err = others.refuse(p); err == nil {
		err = m.askOfOwn(ctx, p, raid.DiskID(q.Replace))
	}
	if err == nil {
		err = p.Permit(diskformat.Consent{Force: q.Force, Names: q.Destroy, Listed: q.Listed})
	}
	if err == nil && !q.Force {
		err = p.Fits()
	}
	if err == nil && q.Replace != 0 {
		lost, err = m.awaitReplaceable(ctx, &q, p.Dev)
	}
	var empty *membership.DiskEvacuate
	if err == nil && works {
		empty, err = m.mayInherit(ctx, old, p.Dev)
	}
	if err == nil && q.DryRun {
		return diskformat.Added{Path: path, Destroyed: p.Holds, Warning: diskformat.FlushWarning(path)}, p.Dev.Close()
	}
	if err == nil {
		err = m.opt.Inbox.Do(ctx, func() { m.formatting(path) })
	}
	if err != nil {
		return diskformat.Added{}, errors.Join(err, p.Dev.Close())
	}
	ctx = context.WithoutCancel(ctx) // an interruption from here on would leave a disk that the cluster knows and no node uses
	reply, err := p.Format(m.opt.ID, func(c *membership.DiskAdd) (wire.AdminReply, error) {
		if q.Replace != 0 {
			lost.Node, lost.UUID, lost.CapacityMiB, lost.Label = c.Node, c.UUID, c.CapacityMiB, c.Label
			lost.Detected = c.Detected
			return m.proposeDisk(ctx, path, &lost)
		}
		return m.proposeDisk(ctx, path, c)
	})
	if err != nil {
		return reply, err
	}
	if err := m.useDisk(ctx, path); err != nil || !works {
		return reply, err
	}
	return reply, m.inherit(ctx, empty, raid.DiskID(reply.Disk))
}

// electionSettles is how long a request waits for the cluster to have a leader.
const electionSettles = 5 * time.Second

// awaitLeader returns an error while the cluster has no quorum: a disk would be formatted and then belong to no cluster. A node that has just
// joined also waits for the control state, up to its own row at least: without that, it would take the cluster's disks for those of another one.
func (m *Manager) awaitLeader(ctx context.Context) error {
	wait, cancel := context.WithTimeout(ctx, electionSettles)
	defer cancel()
	err := m.opt.Inbox.Until(wait, func() bool {
		lead, _ := m.opt.Node.Group().Leader()
		s := m.opt.Node.State()
		return lead != 0 && (s.Node(m.opt.ID.Node) != nil || s.Former(m.opt.ID.Node))
	})
	if errors.Is(err, context.DeadlineExceeded) {
		return refusal.New("see clade status, then try again",
			"the cluster has no leader: it lacks a quorum, or an election is in progress; nothing was done")
	}
	return err
}

// proposeDisk registers a disk with the cluster. Its path is saved first, so that a node that dies now finds it again.
func (m *Manager) proposeDisk(ctx context.Context, path string, c membership.Body) (wire.AdminReply, error) {
	if err := m.kept.remember(path); err != nil {
		return wire.AdminReply{}, err
	}
	return m.opt.Propose(ctx, c)
}

// useDisk begins to use the disk at a path, now and after each start.
func (m *Manager) useDisk(ctx context.Context, path string) error {
	if err := m.kept.remember(path); err != nil {
		return err
	}
	if err := m.opt.Inbox.Do(ctx, func() { m.use(path) }); err != nil {
		return err
	}
	return m.untilDiskSettles(ctx, path)
}

// attachDisk begins to use a disk with all its data: one that was moved to this node's machine, or one of this node's at a new path.
func (m *Manager) attachDisk(ctx context.Context, path string, q *AddRequest, others others) (diskformat.Added, error) {
	d := raid.DiskID(q.Attach)
	out := diskformat.Added{Path: path, Disk: uint32(d)}
	p, err := diskformat.Probe(path, m.opt.ID.Cluster)
	if err != nil {
		return out, err
	}
	err = others.refuse(p)
	if cerr := p.Dev.Close(); err == nil && cerr != nil {
		err = fmt.Errorf("disk %s: %w", path, cerr)
	}
	if err != nil {
		return out, err
	}
	if err := m.UntilLetGo(ctx, d); err != nil {
		return out, err
	}
	c, mine := membership.DiskAttach{Disk: d, Node: m.opt.ID.Node, Missing: q.Missing}, false
	if ierr := m.opt.Inbox.Do(ctx, func() {
		s := m.opt.Node.State()
		row := s.Disk(d)
		if row == nil || row.UUID != membership.UUID(p.Ident.UUID) {
			err = refusal.New("see clade disk list", "disk %s is not disk %d: it holds %s", path, d, cmp.Or(p.Holds, "nothing"))
			return
		}
		if names := s.Elsewhere(d, p.Has); len(names) > 0 && !m.policy.Born(s, p.Ident) {
			err = usedElsewhere(path, d, names)
			return
		}
		out.UUID, out.CapacityMiB = uuid.UUID(row.UUID).String(), row.CapacityMiB
		c.Label = membership.DiskLabel(path)
		c.Gen, mine = row.AttachGen, row.Node == m.opt.ID.Node && row.State != membership.DiskDetached
	}); ierr != nil { // the core may still write the other results
		return diskformat.Added{Path: path, Disk: uint32(d)}, ierr
	}
	if err != nil {
		return out, err
	}
	ctx = context.WithoutCancel(ctx) // as in add
	if !mine {
		if _, err := m.opt.Propose(ctx, &c); err != nil {
			return out, refusal.New("", "%v", err)
		}
	}
	there, gone, err := m.answers(ctx, p.Ident)
	if err == nil && there { // at the next start nothing would tell which of the two is the disk
		err = refusal.New("disconnect the copy", "disk %s is a copy of disk %d, which this node uses", path, d)
	}
	if err == nil && gone != nil { // it had another path before
		err = m.opt.Inbox.Do(ctx, func() {
			if s := m.byID[d]; s != nil && s.runner == gone {
				m.policy.Stop(s.Disk, "its device is gone")
				m.Follow(m.opt.Node.State())
			}
		})
	}
	if err != nil {
		return out, err
	}
	if err := m.opt.Inbox.Do(ctx, func() { m.policy.Name(p.Ident.UUID) }); err != nil {
		return out, err
	}
	return out, m.useDisk(ctx, path)
}

// usedElsewhere returns the refusal to use a disk that another cluster has written to.
func usedElsewhere(path string, d raid.DiskID, names []string) error {
	return refusal.New("to overwrite it with the data of their other disks: "+
		refusal.Command("disk", "replace", d, path, "--force")+
		"; to keep what was written elsewhere, recover the cluster from this disk: clade recover",
		"disk %s was written to by another cluster, which clade recover created from it; "+
			"volumes %s would use that data instead of their current data", path, refusal.Names(names))
}

// answers reports whether a disk that this node uses is really there, so that another device with its UUID is a copy. A disk that was unplugged for
// a moment returns under another name, and its old path fails only at the next write. Then the other device is the disk itself, and gone is its
// runner.
func (m *Manager) answers(ctx context.Context, x store.Identity) (there bool, gone *runner.Disk, err error) {
	w, err := inbox.Ask(ctx, m.opt.Inbox, func() *runner.Disk {
		for _, s := range m.byID {
			if s.Ident.UUID == x.UUID {
				return s.runner
			}
		}
		return nil
	})
	if err != nil || w == nil {
		return false, nil, err
	}
	answer := make(chan error, 1)
	go func() { // the device may take any time
		w.Use(func(d *store.Disk) { answer <- d.Answers() })
	}()
	select {
	case err := <-answer:
		if err != nil {
			gone = w
		}
		return err == nil, gone, nil
	case <-time.After(answersMax):
		return false, nil, nil
	}
}

// answersMax is how long a disk may take to answer that it is there.
const answersMax = 5 * time.Second

// untilDiskSettles waits until a disk that was added is in use, or has been refused.
func (m *Manager) untilDiskSettles(ctx context.Context, path string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	why := ""
	err := m.opt.Inbox.Until(ctx, func() bool {
		d := m.policy.At(path)
		if d == nil {
			return true
		}
		why = d.Err
		return d.State == diskpolicy.Open || d.State == diskpolicy.Refused || d.State == diskpolicy.Failed || d.State == diskpolicy.Absent
	})
	if err == nil && why != "" {
		err = fmt.Errorf("disk %s was added but cannot be used: %s", path, why)
	}
	return err
}

// inUse says how this node uses a path, if it does. closed then tells when the node has released it; nil: it has. Call it in the core's goroutine.
func (m *Manager) inUse(path string) (used string, closed <-chan struct{}) {
	d := m.policy.At(path)
	switch {
	case d == nil:
		return "", m.closed[path]
	case d.State == diskpolicy.Open || d.State == diskpolicy.Opening || d.State == diskpolicy.Probing:
		return fmt.Sprintf("disk %d, %s", d.ID, d.State), nil
	}
	m.policy.Spare(clock.BootNs(), d)
	m.Follow(m.opt.Node.State())
	return "", m.closed[path]
}

// UseRequest asks what the cluster uses a disk for that is not open here.
type UseRequest = diskformat.UseRequest

// UseOf answers a UseRequest.
func (m *Manager) UseOf(ctx context.Context, q UseRequest) (diskformat.Use, error) {
	var left bool // then this node has no leader, but knows which disks have left before it or with it
	use := func() diskformat.Use {
		applied := m.opt.Node.State()
		s := diskpolicy.AfterRemoval(applied, m.opt.ID.Node, m.opt.Mesh.WasRemoved)
		left = s != applied || s.Former(m.opt.ID.Node)
		return diskformat.UseOf(s, q.Ident, q.Has)
	}
	if u, err := inbox.Ask(ctx, m.opt.Inbox, use); err != nil || (left && u.Disk == 0) {
		return u, err
	}
	if err := m.awaitLeader(ctx); err != nil {
		return diskformat.Use{}, err
	}
	return inbox.Ask(ctx, m.opt.Inbox, use)
}

// askOfOwn finds out whether this node's cluster needs the disk. It does not if the disk replaces itself (replace; its consequences are checked
// there), or if it is a copy of a disk that works here. What only the disk itself may know always has to be named.
func (m *Manager) askOfOwn(ctx context.Context, p *diskformat.Device, replace raid.DiskID) error {
	if !p.MayBeOf(m.opt.ID.Cluster) {
		return nil
	}
	copied, _, err := m.answers(ctx, p.Ident)
	if err != nil {
		return err
	}
	refused, err := inbox.Ask(ctx, m.opt.Inbox, func() error {
		u := diskformat.UseOf(m.opt.Node.State(), p.Ident, p.Has)
		if u.Disk != 0 && u.Disk == replace {
			p.JudgeReplacement(u)
			return nil
		}
		if u.Disk != 0 && copied && m.byID[u.Disk] != nil && !u.ForgottenSpare {
			p.Unneeded()
			return nil
		}
		have := "clade status says why it is not in use"
		if m.policy.At(p.Path) == nil { // device names change
			have = "to use it as it is: " + refusal.Command("disk", "attach", u.Disk, p.Path)
		}
		return p.Judge(u, have)
	})
	return cmp.Or(err, refused)
}
