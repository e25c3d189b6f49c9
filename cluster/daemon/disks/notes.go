package disks

import (
	"clade/cluster/core/diskpolicy"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
	"clade/raid/health"
)

// judgeDisks passes the disks' measurements to the node. Call it in the core's goroutine.
func (m *Manager) judgeDisks(now int64) {
	samples := map[raid.DiskID]health.Sample{}
	for id, x := range m.byID {
		samples[id] = x.runner.TakeSample(now)
		x.runner.Probe(now)
	}
	for _, id := range m.opt.Node.JudgeDisks(now, samples) {
		m.byID[id].runner.TryWrite()
	}
}

// noteDisks reports this node's disks to the cluster, and makes volumes do without slow ones. Call it in the core's goroutine.
func (m *Manager) noteDisks(now int64) {
	s := m.opt.Node.State()
	for _, x := range m.locals {
		if x.State != diskpolicy.Open {
			x.stopDriveWatch()
		}
	}
	notes := make([]wire.DiskNote, 0, len(m.policy.Disks))
	for _, d := range m.policy.Disks {
		used := m.policy.Used
		if row := s.DiskUUID(d.Ident.UUID); row != nil && row.Node == m.opt.ID.Node && (used(row.ID) == d || used(row.ID) == nil) {
			note := wire.DiskNote{Disk: row.ID, Path: membership.PathText(d.Path)}
			note.Err, note.Do = m.trouble(s, d)
			note.Cut = d.Cut && note.Err != ""
			note.Opening = note.Err == "" &&
				(d.State == diskpolicy.Probing || d.State == diskpolicy.Waiting || d.State == diskpolicy.Opening)
			if d.State == diskpolicy.Opening {
				note.Replayed = int(m.locals[d].replayed.Load())
			}
			note.Unknown = m.opt.Node.UnknownOn(row.ID)
			if r := m.refresh(m.locals[d], s, row); r != nil {
				note.Pieces = r.Pieces
				note.Space = &wire.DiskSpace{WrittenMiB: r.WrittenMiB, Twice: r.Twice, ByVolume: r.ByVolume}
				note.Space.UnusedMiB = m.locals[d].size.unusedMiB(now, d.Path, r.FormattedBytes)
			}
			m.locals[d].noteDrive(&note, row, s.FeatureLevel)
			notes = append(notes, note)
		}
	}
	m.opt.Node.DiskNotes(notes)
	for id, x := range m.byID {
		note := report.NoteOn(notes, id)
		leftOut := note != nil && note.LeftOut
		switch {
		case leftOut && !x.use.leftOut:
			x.use.leftOut = true
			m.tell(id, false, nil, "it is slow: volumes continue without it")
		case !leftOut && x.use.leftOut && !x.use.full:
			if has, ok := x.runner.Holdings(); ok {
				x.use.leftOut = false
				m.tell(id, true, has, "it is used again")
			}
		}
	}
}
