package owner

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sort"

	"clade/raid"
)

// fencing holds the reports of the disks that a new owner has fenced, and decides from them how its
// epoch begins (A.4 FENCING).
type fencing struct {
	startNs    int64
	restartNs  int64 // when the disks were last asked from scratch
	slackNs    int64 // see fenceSlackNs
	alive      raid.DiskSet
	aliveKnown bool
	hardDisks  raid.DiskSet // as far as previous owners have learnt
	reports    []diskReport // by disk, sorted
	choice     *choice      // proposed
	since      uint64       // ignore answers to requests up to this id
	why        string       // why the reports allow no choice yet
	behind     raid.DiskSet // disks that lack what others know was committed, if these are too many
	floor      raid.Floor   // from Raft; only this one may replace a disk's own check of its fence
	revealed   raid.Floor   // a later floor that the reports have shown
	salvages   bool         // the cluster has feature level 16: see AllowSalvage
	// While only an operator or a returning disk can help, the reports are renewed at this time.
	recheckNs int64

	cancelsRewind  bool         // the reports rule out the requested rewind
	requestsRewind raid.DiskSet // see decideFork
}

type diskReport struct {
	disk raid.DiskID
	gone bool
	rep  *raid.Report // never nil, unless gone

	restored bool // it is below the floor
}

// intact reports whether nothing but other disks' reports could show that the disk has lost writes.
func (r diskReport) intact() bool { return !r.rep.Damaged && !r.restored }

// choice is the result of reconciling the reports: the contents of the Activate.
type choice struct {
	f, liars raid.DiskSet
	c0, end  raid.Seq
	forced   bool
	unsure   bool
	rewinds  bool
	short    bool         // too many disks are permanently lost
	begun    []raid.Epoch // if unsure: see begun
	mayBeOld bool         // the previous epoch was short too, so disks of f may have kept old data

	lostWrites raid.DiskSet // the liars whose loss the reports prove
	parityFrom raid.Seq     // of a salvage
}

// restart forgets the reports: a disk was replaced, and its report describes the lost disk. Answers
// to requests up to lastID no longer count.
func (f *fencing) restart(lastID uint64) {
	f.reports, f.choice, f.since = nil, nil, lastID
	f.recheckNs = 0
}

func (f *fencing) of(d raid.DiskID) *diskReport {
	for i := range f.reports {
		if f.reports[i].disk == d {
			return &f.reports[i]
		}
	}
	return nil
}

// releaseAfterNs is how long a candidate with fewer than k disks of some extent waits before it
// releases the volume, so that another node may try (B: L7).
const releaseAfterNs = 5 * second

// destinationWaitNs is how long a candidate waits for the destination disks of a migration. Then it
// releases the volume, which restores the previous placement.
const destinationWaitNs = 300 * ms

// retryNs is the time after which an unanswered Fence or Start is sent again: a node may learn of
// the volume later than its owner.
const retryNs = 200 * ms

// take notes a disk's reply to a Fence.
func (f *fencing) take(r *raid.DiskReply) {
	switch {
	case r.ID != 0 && r.ID <= f.since:
		return
	case r.Kind == raid.RepReport && r.Report != nil:
	case r.Kind == raid.RepNack && r.Nack == raid.NackGone:
	default:
		return
	}
	if r.Report != nil {
		// They should be sorted already; recordsAt relies on it.
		slices.SortStableFunc(r.Report.Records, func(a, b raid.RecordID) int { return cmp.Compare(a.Seq, b.Seq) })
	}
	if old := f.of(r.Disk); old != nil {
		old.gone, old.rep = r.Kind == raid.RepNack, r.Report
		return
	}
	f.reports = append(f.reports, diskReport{disk: r.Disk, gone: r.Kind == raid.RepNack, rep: r.Report})
	slices.SortFunc(f.reports, func(a, b diskReport) int { return int(a.disk) - int(b.disk) })
}

// lacks reports whether a disk has yet to report.
func (f *fencing) lacks(d raid.DiskID) bool {
	r := f.of(d)
	return r == nil || r.gone
}

// decide returns the command to propose, or nil if it is too early. It waits up to waitNs for disks
// that may still report, unless their node is dead. If releaseWhy is not empty, it says why the
// volume should be released.
func (f *fencing) decide(v *raid.Volume, nowNs, waitNs int64, dead func(raid.DiskID) bool) (c *raid.VolumeCommand,
	releaseWhy string) {
	f.markRestored(v)
	if len(v.RewindTo) > 0 {
		current, _ := reconcile(v, f.reports)
		if current == nil || v.Forked() || f.checkSources(v, current) != nil {
			return f.decideRewind(v, nowNs-f.startNs, waitNs)
		}
	}
	if v.Forked() && !v.Swapped {
		f.recheckNs = nowNs + second
		return nil, f.decideFork(v)
	}
	if v.Forked() {
		return nil, raid.ErrForked.Error() // the next epoch undoes the cutover
	}
	asked := v.InSync()
	if v.Unsure {
		asked = v.Disks() // any of them may have the newest list
	}
	heard := raid.DiskSet{}
	waiting := false
	evacuated := v.Emptied()
	for _, d := range asked {
		r := f.of(d)
		switch {
		case r != nil && !r.gone:
			heard = append(heard, d)
		case r == nil && (!f.aliveKnown || f.alive.Has(d)) && !dead(d) && !evacuated[d]:
			waiting = true
		}
	}
	waited := nowNs - f.startNs
	if !v.CutoverDisks().SubsetOf(heard) {
		limitNs := destinationWaitNs
		if v.CutoverDisks().Minus(heard).SubsetOf(f.hardDisks) {
			limitNs *= hardDiskPatience
		}
		if waited >= max(limitNs, f.slackNs) {
			releaseWhy = "the destination disk of a migration does not answer"
		}
		return nil, releaseWhy
	}
	if !v.SufficesOf(asked, heard) {
		if waited >= max(releaseAfterNs, f.slackNs) {
			releaseWhy = "fewer than k in-sync disks of an extent answered the fence"
		}
		return nil, releaseWhy
	}
	waiting = waiting || (len(v.GoneForGood) > 0 && !v.EveryExtentKeeps(heard)) // one of those may be back after all
	if waiting && waited < waitNs {
		return nil, ""
	}
	if contradicted(v, f.reports) {
		places := newestList(f.reports).PlacesAfter(v.LastActive)
		return &raid.VolumeCommand{Kind: raid.CmdUnsure, Places: places, Contradicted: f.salvages}, ""
	}
	best, err := reconcile(v, f.reports)
	if err == nil {
		err = f.checkSources(v, best)
	}
	if err != nil {
		f.why, f.behind = err.Error(), behind(v, f.reports).Union(f.salvageable(v))
		lostCommits := errors.Is(err, errLostCommits)
		if lostCommits {
			f.behind = heard
		}
		if f.awaitsCurrentDisks(v, lostCommits, dead) {
			f.startNs, f.recheckNs = nowNs, nowNs+second
		} else if waited >= releaseAfterNs {
			releaseWhy = f.why
		}
		return nil, releaseWhy
	}
	f.why, f.behind = "", nil
	if !v.CutoverDisks().SubsetOf(best.f) {
		return nil, "the destination disk of a migration has lost data"
	}
	if f.why = f.whyAwaits(v, best, asked.Minus(heard), waited); f.why != "" {
		return nil, ""
	}
	f.choice = best
	return best.command(), ""
}

// whyAwaits says why a takeover waits for absent disks although the others suffice, or returns "".
func (f *fencing) whyAwaits(v *raid.Volume, best *choice, unheard raid.DiskSet, waited int64) string {
	if absent := f.awaitedAfterBoot(v, best, unheard); len(absent) > 0 && waited < bootWaitNs {
		return "its disks have just been opened, and it waits a few seconds for " + absent.Text()
	}
	absent := unheard.Minus(v.GoneForGood)
	if v.ParityFrom != 0 && len(absent) > 0 && waited < salvageWaitNs {
		return salvageWaitsText + " " + absent.Text()
	}
	return ""
}

// awaitsCurrentDisks reports whether disks went back in time, and no other node could reach more of
// the in-sync disks. The owner then keeps the volume, so that no backoff delays its return.
func (f *fencing) awaitsCurrentDisks(v *raid.Volume, lostCommits bool, dead func(raid.DiskID) bool) bool {
	wentBack := lostCommits || slices.ContainsFunc(f.reports, func(r diskReport) bool { return r.restored })
	unheard := func(d raid.DiskID) bool { return f.of(d) == nil && !dead(d) }
	return wentBack && !v.Swapped && !slices.ContainsFunc(v.InSync(), unheard)
}

// command returns the Activate.
func (c *choice) command() *raid.VolumeCommand {
	return &raid.VolumeCommand{Kind: raid.CmdActivate, F: c.f, Z: c.liars, C0: c.c0, End: c.end, Begun: c.begun}
}

// chainEnds returns for each disk that has reported the lowest endseq that it must have when it is
// started.
func (f *fencing) chainEnds(v *raid.Volume) map[raid.DiskID]raid.Seq {
	out := map[raid.DiskID]raid.Seq{}
	for _, r := range f.reports {
		if r.rep != nil {
			out[r.disk] = chainEnd(v, r.rep, f.choice.end)
		}
	}
	return out
}

// chainEnd returns the lowest endseq that a disk must have when it is started after an epoch that
// ended at end.
func chainEnd(v *raid.Volume, rep *raid.Report, end raid.Seq) raid.Seq {
	n := max(rep.Applied, rep.Base)
	for _, id := range rep.Records {
		if id.Seq <= end && counts(v, rep, id) {
			n = max(n, id.Seq)
		}
	}
	return n
}

// TooFewIntact begins the reason why a volume is not served although enough disks have answered.
const TooFewIntact = "too few of its disks have intact, current data"

var errLostCommits = errors.New("its in-sync disks lack writes that are known to be committed")

// reconcile decides from the reports which disks are kept and where the previous epoch ends; nil,
// and why, if fewer than k disks of an extent can be trusted. No batch at or below c0 is ever cut;
// each batch above is kept whole or dropped whole (B: C1, C2, C15, L6).
func reconcile(v *raid.Volume, reports []diskReport) (c *choice, err error) {
	insync := v.InSync()
	var in []diskReport
	// For an unsure volume, Forced only says which disks not to wait for: see trustedDisks.
	c = &choice{forced: v.Forced && !v.Unsure, unsure: v.Unsure}
	c.forced = c.forced || (v.ParityFrom != 0 && !v.Unsure)
	if v.Unsure {
		var why string
		insync, why = trustedDisks(v, reports)
		if why != "" {
			return nil, errors.New(why)
		}
	}
	for _, r := range reports {
		if !r.gone && insync.Has(r.disk) {
			in = append(in, r)
			if (c.forced || r.intact()) && r.rep.Commit > c.c0 {
				c.c0 = r.rep.Commit
			}
		}
	}
	c.short = !v.EveryExtentKeeps(insync.Minus(goneOf(v, in)))
	c.mayBeOld = v.OldData && v.Short()
	if c.short {
		c.c0 = max(c.c0, knownCommitted(v, reports))
	}
	if !c.forced {
		c.liars = liars(v, in, c.c0)
	}
	if c.forced && v.ParityFrom != 0 { // the previous owner may have started no disk
		c.liars, c.c0 = disksWhere(in, diskReport.blank), max(c.c0, knownCommitted(v, nil))
	}
	c.lostWrites = c.liars
	c.f = reporters(in).Minus(c.liars)
	if !v.SufficesOf(insync, c.f) {
		return nil, fmt.Errorf("%s without %s", TooFewIntact, insync.Minus(c.f).Text())
	}
	c.end = endOf(v, in, c.f, c.c0, c.short)
	c.keepNewest(v, in, insync)
	if !c.forced && !c.unsure && !c.short && endsTooEarly(v, reports, c.end) {
		return nil, errLostCommits
	}
	if v.Unsure {
		c.begun = begun(reports, c.f)
		c.liars = c.liars.Union(unplaced(v, reports, insync))
		if v.Forced || v.FoundedSince(c.begun) {
			c.liars = v.Disks().Minus(c.f) // they may have continued alone
		}
	}
	return c, nil
}

// behind returns the in-sync disks that have lost an epoch, or what others know was committed. If
// too many of them are, they are from different times: their machines were restored from images
// that were taken one after the other.
func behind(v *raid.Volume, reports []diskReport) (out raid.DiskSet) {
	insync := v.InSync()
	c0 := raid.Seq(0)
	var in []diskReport
	for _, r := range reports {
		switch {
		case r.gone || !insync.Has(r.disk):
		case r.restored && r.rep.Start > 0:
			out = out.With(r.disk)
		case !r.rep.Damaged:
			in, c0 = append(in, r), max(c0, r.rep.Commit)
		case r.rep.Start > 0 && r.rep.Start < v.Member(r.disk).Since: // its image is of an earlier epoch
			out = out.With(r.disk)
		}
	}
	for _, r := range in {
		if lacksCommitted(v, in, r, c0) || r.outdated(newestList(in)) {
			out = out.With(r.disk)
		}
	}
	return out.Union(damagedImages(v, reports, c0))
}

// damagedImages returns the in-sync disks that a running owner has marked as damaged, and that end
// before c0. Other damage can look the same, so they count only if the volume needs them.
func damagedImages(v *raid.Volume, reports []diskReport, c0 raid.Seq) (out raid.DiskSet) {
	undamaged := v.InSync()
	for _, r := range reports {
		if r.gone || !r.rep.Damaged {
			continue
		}
		undamaged = undamaged.Without(r.disk)
		if r.rep.EndSeq > 0 && r.rep.EndSeq < c0 {
			out = out.With(r.disk)
		}
	}
	if v.Unsure || v.Short() || v.EveryExtentKeeps(undamaged) {
		return nil
	}
	return out.And(v.InSync())
}

// liars returns the disks that are damaged, or lack a batch at or below c0 in which another disk's
// report says they take part (B: C15). If a disk was started in an epoch that Raft does not know as
// active, a majority of nodes has lost its memory. Disks that were not started in that epoch have
// missed it.
func liars(v *raid.Volume, in []diskReport, c0 raid.Seq) raid.DiskSet {
	var out raid.DiskSet
	forgotten := v.LastActive
	for _, r := range in {
		forgotten = max(forgotten, r.rep.Start)
	}
	known := v.Unsure && newestList(in) != nil // then the in-sync list tells which disks have missed it
	for _, r := range in {
		missed := forgotten > v.LastActive && r.rep.Start < forgotten && !known
		if !r.intact() || missed || lacksCommitted(v, in, r, c0) || r.outdated(newestList(in)) {
			out = append(out, r.disk)
		}
	}
	return out
}

// outdated reports whether the newest list shows that a disk was restored from an old image.
func (r diskReport) outdated(newest *raid.InSyncList) bool {
	return newest.RevealsImage(r.disk, r.rep.Start, r.rep.InSyncList)
}

func lacksCommitted(v *raid.Volume, in []diskReport, r diskReport, c0 raid.Seq) bool {
	for _, other := range in {
		if other.disk == r.disk {
			continue
		}
		if lacksAcked(r, other) {
			return true
		}
		for _, id := range other.rep.Records {
			committed := id.Seq <= c0 && counts(v, other.rep, id)
			tookPart := committed && id.Parts.Has(r.disk) && v.HadDiskIn(r.disk, id.Epoch)
			inPlace := id.Seq <= r.rep.Applied || id.Seq <= r.rep.Base
			if tookPart && !inPlace && !hasSeq(r.rep, id) {
				return true
			}
		}
	}
	return false
}

func hasSeq(rep *raid.Report, id raid.RecordID) bool {
	for _, have := range recordsAt(rep, id.Seq) {
		if have.Epoch == id.Epoch && have.BID == id.BID {
			return true
		}
	}
	return false
}

// recordsAt returns the records with a seq.
func recordsAt(r *raid.Report, n raid.Seq) []raid.RecordID {
	all := r.Records
	if len(all) == 0 || n < all[0].Seq {
		return nil
	}
	from := int(min(n-all[0].Seq, raid.Seq(len(all)-1))) // right if the disk takes part in every batch, as most do
	if all[from].Seq != n || (from > 0 && all[from-1].Seq == n) {
		from = sort.Search(len(all), func(i int) bool { return all[i].Seq >= n })
	}
	to := from
	for to < len(all) && all[to].Seq == n {
		to++
	}
	return all[from:to]
}

// knownCommitted returns the highest seq that the volume's state or any report shows as committed.
// If too many disks are lost, no remaining in-sync disk may know that seq. Seqs below it must never
// be reused: a disk that is stale as of a later seq would not be resynced for them, and neither
// would a disk whose interrupted resync has seen later seqs.
func knownCommitted(v *raid.Volume, reports []diskReport) (c raid.Seq) {
	if n := len(v.Hist); n > 0 {
		c = v.Hist[n-1].End
	}
	for _, r := range reports {
		if !r.gone {
			c = max(c, r.rep.Commit)
		}
	}
	for _, m := range v.Members {
		if !m.InSync {
			c = max(c, m.Stale)
		}
	}
	return c
}

// endOf returns the last seq of the longest run after c0 in which every participant among f reports
// the same batch. If the volume is short, batches may have been answered that only lost disks had:
// those are skipped.
func endOf(v *raid.Volume, in []diskReport, f raid.DiskSet, c0 raid.Seq, short bool) raid.Seq {
	end := c0
	for n := c0 + 1; ; n++ {
		id, ok := newestAt(v, in, f, n)
		if !ok && short {
			n = nextRecord(in, f, n)
			if n != 0 {
				id, ok = newestAt(v, in, f, n)
			}
		}
		if !ok {
			return end
		}
		for _, r := range in {
			if f.Has(r.disk) && id.Parts.Has(r.disk) && v.HadDiskIn(r.disk, id.Epoch) && !reportsCounted(v, r, id) {
				return end
			}
		}
		end = n
	}
}

// nextRecord returns the lowest seq above n of a record in the reports of f, 0 if there is none.
func nextRecord(in []diskReport, f raid.DiskSet, n raid.Seq) (next raid.Seq) {
	for _, r := range in {
		if !f.Has(r.disk) {
			continue
		}
		for _, id := range r.rep.Records {
			if id.Seq > n && (next == 0 || id.Seq < next) {
				next = id.Seq
			}
		}
	}
	return next
}

// newestAt returns the record at seq n with the highest epoch in the reports of f.
func newestAt(v *raid.Volume, in []diskReport, f raid.DiskSet, n raid.Seq) (raid.RecordID, bool) {
	var best raid.RecordID
	found := false
	for _, r := range in {
		if !f.Has(r.disk) {
			continue
		}
		for _, id := range recordsAt(r.rep, n) {
			if counts(v, r.rep, id) && (!found || id.Epoch > best.Epoch) {
				best, found = id, true
			}
		}
	}
	return best, found
}

func reportsCounted(v *raid.Volume, r diskReport, id raid.RecordID) bool {
	for _, have := range recordsAt(r.rep, id.Seq) {
		if have.Epoch == id.Epoch && have.BID == id.BID && counts(v, r.rep, have) {
			return true
		}
	}
	return false
}

// counts reports whether a record may be part of the history. Those that a later Activate declared
// void are ignored, even if the disk has yet to get that Activate's Start (B: C10).
func counts(v *raid.Volume, rep *raid.Report, id raid.RecordID) bool {
	if id.Epoch < rep.Start {
		return true
	}
	end, closed := raid.EndOf(v.Hist, id.Epoch)
	return !closed || id.Seq <= end
}

func (o *Owner) sendFence(x *disk) {
	m := o.v.Member(x.id)
	x.link.askedNs = o.now
	o.ask(x, o.newID(), &raid.ReqFence{Since: o.fence.floor.FenceSince(m), Shards: x.shards})
}

// fencingStep repeats unanswered requests, and proposes Activate when enough is known.
func (o *Owner) fencingStep() {
	if o.now < o.fence.recheckNs {
		return
	}
	recheck := o.fence.recheckNs != 0
	o.fence.recheckNs = 0
	for _, x := range o.disks {
		if x.link.up && (recheck || o.fence.lacks(x.id)) && (x.link.askedNs == 0 || o.now-x.link.askedNs >= retryNs) {
			o.sendFence(x)
		}
	}
	if o.v.Active || !o.mayPropose() {
		return
	}
	nodeDead := func(d raid.DiskID) bool { return o.disks.find(d).link.nodeDead }
	o.fence.hardDisks = o.cfg.Scheduler.Classes.hardDisks
	o.fence.slackNs = o.disks.fenceSlackNs(&o.fence)
	wasBehind := o.fence.behind
	c, releaseWhy := o.fence.decide(o.v, o.now, o.fenceWaitNs(), nodeDead)
	o.suspendedFor = o.fence.why
	o.fence.revealFloor(o.v)
	if len(o.fence.behind.Minus(wasBehind)) > 0 {
		o.event(raid.OwnerEvent{Kind: raid.EventBehind, Disks: o.fence.behind,
			Text: "acknowledged writes are missing on " + o.fence.behind.Text() + ", as after a power cut or restore"})
	}
	switch {
	case releaseWhy != "":
		o.die(releaseWhy)
		return
	case c == nil:
		return
	case c.Kind == raid.CmdActivate:
		if o.lists.enabled {
			c.Begun = begun(o.fence.reports, c.F)
		}
		c.Watermarks = o.fence.watermarks(o.v, c)
		for d, end := range o.fence.chainEnds(o.v) {
			o.disks.find(d).chain.reported = end
		}
	}
	o.propose(*c)
}

// activate begins ACTIVE when the Activate command has applied. before is the in-sync set until
// then.
func (o *Owner) activate(before raid.DiskSet) {
	f := o.v.InSync()
	end := raid.Seq(0)
	if e, ok := raid.EndOf(o.v.Hist, o.epoch-1); ok {
		end = e
	}
	if c := o.fence.choice; c == nil || (end != c.end && o.epoch > 1) {
		o.die("another node activated this epoch")
		return
	}
	o.disks = slices.DeleteFunc(o.disks, func(x *disk) bool { return o.v.Member(x.id) == nil }) // it was evacuated
	o.state, o.end, o.commit, o.next, o.commitTimers.movedNs = raid.OwnerActive, end, end, end+1, o.now
	o.migration = newMigrator(o.v)
	if o.v.Recodes() {
		o.migration.recoder = newRecoder(o.v, o.geo, o.cache, o.disks, o.migration)
		o.shards.rewriter = &o.migration.recoder.rewriter
	}
	o.forced, o.forcedResync = o.fence.choice.forced, forcedResync{sinceNs: o.now, short: o.v.Short()}
	o.reads.short = o.forcedResync.short
	kept := o.fence.keptRecords(o.v, f, end)
	for _, x := range o.disks {
		x.inW, x.link.owesNs = f.Has(x.id), o.now
		x.list.named = x.inW
	}
	o.lists.first(o.v, f)
	for _, x := range o.disks {
		x.clearDamage = x.inW && o.forced
		if !x.inW && before.Has(x.id) && o.cfg.Contents.Written != nil {
			x.trackLeftOut(o.v, o.fence.choice, kept, o.cfg.Contents.Written, &o.shards)
		}
		if x.link.up {
			o.openStream(x)
		} else {
			x.link.downNs = o.now
		}
	}
	if !o.fence.choice.unsure { // else there may have been another owner since
		o.cfg.Missed.passOn(o.disks, o.v)
	}
	o.cfg.Missed = nil
	if keptWritesAreStored(o.v) { // otherwise their hosts repeat them
		o.lists.rollForward(kept)
	}
	o.reportLiars()
	o.fence.reports = nil
	o.scrub.start(o.now, o.cfg.Seed)
	o.event(raid.OwnerEvent{Kind: raid.EventActive, Disks: f})
}

// keptRecords returns the records up to end that the disks of in have reported and that count, each
// once.
func (f *fencing) keptRecords(v *raid.Volume, in raid.DiskSet, end raid.Seq) (out []*raid.RecordID) {
	type name struct {
		epoch raid.Epoch
		seq   raid.Seq
		bid   uint64
	}
	done := map[name]bool{}
	for _, r := range f.reports {
		if r.gone || !in.Has(r.disk) {
			continue
		}
		for i := range r.rep.Records {
			id := &r.rep.Records[i]
			n := name{id.Epoch, id.Seq, id.BID}
			if id.Seq > end || done[n] || !counts(v, r.rep, *id) {
				continue
			}
			done[n] = true
			out = append(out, id)
		}
	}
	return out
}
