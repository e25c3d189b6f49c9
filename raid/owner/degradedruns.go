package owner

import (
	"slices"

	"clade/raid"
)

// A run whose disk is missing is a target: it is decoded from k other runs, its sources. A stream
// reads the other data roles anyway, so their runs serve as sources, and no block is read twice.
// All sources are requested in one turn, and so as of one seq (A.4.6). A target ends if a source
// ends before the decoding, or is newer than that seq. Its reads then go through the cache.

// planDecoding chooses the sources for this turn's runs on missing disks.
func (l *reader) planDecoding() {
	t, layout := &l.runs, l.shards.geo.Layout
	for _, target := range t.unsent { // the sources that it appends are on readable disks
		taken, _ := l.missingRoles(target.first)
		if !taken.Has(target.role) {
			continue
		}
		use := func(source *run) {
			t.extend(source, target.first.Block, target.limit())
			source.targets = append(source.targets, target)
			target.sources = append(target.sources, source)
			taken = taken.With(source.role)
		}
		wants := func(role int) bool { return len(target.sources) < layout.K && !taken.Has(role) }
		for _, r := range t.byRegion[target.first.Region()] {
			if wants(r.role) && !r.sent && r.first.Block < target.limit() && target.first.Block < r.limit() {
				use(r)
			}
		}
		for distance := range Remote + 1 {
			for role := range layout.Width() {
				if wants(role) && l.shards.disk(target.first, role).distance == distance {
					use(t.begin(l.now, target.first, role))
				}
			}
		}
	}
}

// sourceAnswered decodes the targets for which a reply was the last one missing. changed is when
// the reply's region was last changed in place.
func (l *reader) sourceAnswered(source *run, changed raid.Seq, lend func(bytes int) *raid.Loan) {
	for _, target := range slices.Clone(source.targets) {
		switch {
		case changed > target.asOf:
			l.runs.end(target)
		case slices.ContainsFunc(target.sources, func(r *run) bool { return r.blocks == nil }):
		case target.lacksSourceBlock():
			l.runs.end(target)
		default:
			l.decode(target, lend)
			l.runs.releaseSources(target)
		}
	}
}

// releaseSources ends a target's use of its sources.
func (t *runs) releaseSources(target *run) {
	sources := target.sources
	target.sources = nil
	for _, source := range sources {
		source.targets = slices.DeleteFunc(source.targets, func(r *run) bool { return r == target })
		t.endIfUnused(source)
	}
}

// block returns a block of a run that has arrived, by its number in the extent.
func (r *run) block(number uint32) []byte { return r.blocks[number-r.first.Block] }

// lacksSourceBlock reports whether a source has a bad block in a row that the target holds.
func (r *run) lacksSourceBlock() bool {
	for _, source := range r.sources {
		for i := range r.count {
			if r.wants(i) && len(source.block(r.first.Block+i)) != raid.BlockBytes {
				return true
			}
		}
	}
	return false
}

// decode computes the blocks that a target holds, as many at a time as are adjacent in memory.
func (l *reader) decode(target *run, lend func(bytes int) *raid.Loan) {
	var memory []byte
	if size := int(target.count) * raid.BlockBytes; lend == nil {
		memory = make([]byte, size)
	} else {
		loan := lend(size)
		memory, target.done = loan.Bytes, loan.Done
	}
	target.blocks = make([][]byte, target.count)
	shards := make([][]byte, l.shards.geo.Layout.Width())
	for i := uint32(0); i < target.count; {
		if !target.wants(i) {
			i++
			continue
		}
		clear(shards)
		rows := target.joinRows(shards, i)
		shards[target.role] = memory[i*raid.BlockBytes:][:0]
		l.code.Rebuild(shards, raid.Roles(0).With(target.role))
		for row := range rows {
			target.blocks[i] = shards[target.role][row*raid.BlockBytes:][:raid.BlockBytes]
			i++
			if !l.mirrored {
				l.queue.scheduler.readDegraded()
			}
		}
	}
}

// joinRows fills shards with the sources' blocks for the target's rows from number i on, as far as
// these are adjacent in memory. It returns the number of rows.
func (r *run) joinRows(shards [][]byte, i uint32) (rows int) {
	for _, source := range r.sources {
		shards[source.role] = source.block(r.first.Block + i)
	}
	apart := func(source *run) bool {
		_, adjacent := raid.Join(shards[source.role], source.block(r.first.Block+i))
		return !adjacent
	}
	for rows, i = 1, i+1; r.wants(i) && !slices.ContainsFunc(r.sources, apart); rows, i = rows+1, i+1 {
		for _, source := range r.sources {
			shards[source.role] = shards[source.role][:(rows+1)*raid.BlockBytes]
		}
	}
	return rows
}
