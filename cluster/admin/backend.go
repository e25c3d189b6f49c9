package admin

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"clade/cluster/admin/service"
	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/daemon"
	"clade/cluster/daemon/disks"
	"clade/cluster/local/diskformat"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// backend implements service.Backend with this node. Every change passes through it, so no route
// of the resource API can bypass the audit log.
type backend struct{ s *Server }

func (b backend) State(ctx context.Context) (*membership.State, error) { return b.s.node.State(ctx) }

func (b backend) Status(ctx context.Context, seen *service.Status, volumes ...string) (*service.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	var st *report.LocalStatus
	var err error
	if seen == nil {
		st, err = b.s.work.Status.Now(ctx, volumes...)
	} else {
		st, err = b.s.work.Status.Next(ctx, seen.Cluster.Applied, volumes...)
	}
	if err != nil {
		return nil, err
	}
	out := &service.Status{Cluster: *st.Status, AttachGens: st.AttachGens, Filling: st.Filling,
		NowMs: st.NowMs, SinceMs: st.SinceMs}
	for _, d := range st.LocalDisks {
		out.LocalDisks = append(out.LocalDisks,
			service.LocalDisk{Path: d.Path, UUID: d.UUID, Absent: d.State == "absent"})
	}
	return out, nil
}

func (b backend) Outline(ctx context.Context) (*report.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	return b.s.work.Status.Outline(ctx)
}

func (b backend) Tokens(ctx context.Context) ([]api.Token, error) {
	state, err := b.s.node.State(ctx)
	if err != nil {
		return nil, err
	}
	out := []api.Token{}
	for _, t := range state.Credentials.Tokens {
		out = append(out, api.Token{Name: t.Name, Role: string(t.Role), CreatedMs: t.CreatedMs, ExpiresMs: t.ExpiresMs,
			Scope: scopeOf(state, &t)})
	}
	return out, nil
}

func (b backend) Snapshots(ctx context.Context, vol raid.VolumeID) (*wire.SnapshotReply, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	q := wire.AdminRequest{Kind: "snapshot", Vol: vol, Snapshot: &wire.SnapshotRequest{Op: wire.SnapshotList}}
	reply, err := outcome(b.s.node.Command(ctx, q))
	if err != nil {
		return nil, err
	}
	return reply.Snapshots, nil
}

func (b backend) Barrier(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	_, err := outcome(b.s.node.Admin(ctx, wire.AdminRequest{Kind: "propose", Command: &membership.Barrier{}}))
	if refusal.CodeOf(err) == refusal.NeedsUpgrade {
		return nil // a cluster this old changes no volume, and must be able to remove a lost node
	}
	return err
}

func (b backend) UpToDate(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	_, err := outcome(b.s.node.Admin(ctx, wire.AdminRequest{Kind: wire.KindLagCheck}))
	return err == nil
}

func (b backend) Plan(ctx context.Context, q wire.AdminRequest) ([]report.Move, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return daemon.Moves{Node: b.s.node}.Plan(ctx, q)
}

func (b backend) Execute(ctx context.Context, q wire.AdminRequest) (*wire.AdminReply, error) {
	return outcome(b.s.execute(ctx, &q))
}

// outcome turns the error in a reply into a refusal. A timeout keeps its code, no_answer.
func outcome(reply wire.AdminReply, err error) (*wire.AdminReply, error) {
	if err == nil && reply.Err != "" {
		err = refusal.WithCode(reply.Code, &refusal.Error{What: reply.Err})
	}
	return &reply, err
}

func (b backend) FormatDisk(ctx context.Context, r service.DiskRequest) (service.Formatted, error) {
	q := disks.AddRequest{Path: r.Path, SizeBytes: r.SizeBytes, Force: r.Force, Destroy: r.Destroy,
		Replace: uint32(r.Replace), GiveUp: r.GiveUp, DryRun: r.DryRun, Class: membership.DiskClass(r.Class)}
	var added diskformat.Added
	var err error
	if r.Node == "" {
		added, err = b.s.node.Disks().Add(ctx, q)
	} else {
		added, err = disks.AddOnPeer(ctx, b.s.node.Disks(), r.NodeID, q)
	}
	b.s.auditDisk(ctx, &q, r.Node, added.Disk, err)
	return service.Formatted{Disk: raid.DiskID(added.Disk), Destroyed: added.Destroyed, Warning: added.Warning}, err
}

func (b backend) BlankDevices(ctx context.Context, node raid.NodeID) (out []api.DiskCandidate, _ error) {
	found, err := disks.Candidates(ctx, b.s.node.Disks(), node)
	var silent []string
	for _, d := range found {
		if d.Silent {
			silent = append(silent, "/dev/"+d.Name)
			continue
		}
		out = append(out, api.DiskCandidate{Path: d.Path, Device: "/dev/" + d.Name, SizeBytes: d.Bytes,
			Model: d.Model, Serial: d.Serial})
	}
	if len(silent) > 0 {
		return out, fmt.Errorf("no answer from %s", strings.Join(silent, ", "))
	}
	return out, err
}

func (b backend) AwaitErasure(ctx context.Context, node *membership.Node, disk membership.UUID) error {
	return disks.AwaitErasure(ctx, b.s.node.Disks(), node, disk)
}

// refusalWait is how long a request waits for a copy to turn out not to fit.
const refusalWait = time.Second

func (b backend) Copy(ctx context.Context, to, from raid.VolumeID, snapshot string) (finished bool, _ error) {
	briefly, cancel := context.WithTimeout(ctx, refusalWait)
	defer cancel()
	_, err := b.s.startCopy(ctx, to, from, snapshot)(briefly)
	if err != nil && errors.Is(err, briefly.Err()) {
		return false, ctx.Err()
	}
	return true, err
}

func (b backend) ObserveCopy(vol raid.VolumeID, now *wire.Receiving) (running bool, idle time.Duration, _ error) {
	return b.s.work.Copies.Observe(vol, now)
}
