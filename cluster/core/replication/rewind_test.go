package replication

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"testing"

	"clade/raid/blockmap"
)

// rewind returns a side to its backup, as an operator's rewind does.
func (w *world) rewind(s *side) {
	s.rewinds++
	w.restore(s)
}

// salvage is a rewind that also changes the newest data block, in all snapshots that share it.
func (w *world) salvage(s *side) {
	const firstDataBlock = 65 // after the head, the snapshot table and the bitmap
	disk, newest := s.backup.disk, uint32(0)
	var at uint64
	for n, b := range disk {
		value := binary.LittleEndian.Uint32(b)
		isData := (n < s.cfg.Home || n >= s.cfg.Home+firstDataBlock) && bytes.Equal(b, blockOf(value))
		if isData && (value > newest || (value == newest && n > at)) {
			newest, at = value, n
		}
	}
	if newest != 0 {
		disk[at] = blockOf(newest + 1<<20)
	}
	for _, x := range s.backup.seen.Snapshots {
		if p := w.points[x.ID]; p != nil {
			p.salvaged = true
		}
	}
	s.backup.final = nil
	s.cfg.Salvages++
	w.rewind(s)
}

// catchUp gives the link time to recover, without a write or a command.
func (w *world) catchUp() {
	w.rounds(12)
	w.checkCaughtUp(w.sides[0])
}

func diverged(s *side) (kept []blockmap.Snapshot) {
	return slices.DeleteFunc(slices.Clone(s.seen.Snapshots), func(x blockmap.Snapshot) bool {
		return !strings.HasPrefix(x.Name, DivergedPrefix) || x.Flags&(blockmap.Received|blockmap.Temporary) != 0
	})
}

func salvageStory(index int) func(w *world, _, _ *side) {
	return func(w *world, _, dr *side) {
		w.replicate()
		w.replicate()
		w.sides[index].takeBackup()
		w.salvage(w.sides[index])
		w.catchUp()
		full := w.covered["full points over others"]
		w.replicate()
		w.catchUp()
		expect(full == 1 && w.covered["full points over others"] == 1, "there is not exactly one full transfer")
		expect(len(diverged(dr)) == 0, "a point that the primary knows is kept permanently")
	}
}

func init() {
	stories["REPL_SALVAGED_BASE"] = salvageStory(0)
	stories["REPL_SALVAGED_CURRENT"] = salvageStory(1)
	stories["REPL_SALVAGED_IDLE"] = salvageStory(1)
	stories["REPL_REJOIN"] = aRewoundPrimaryContinues
	stories["REPL_REJOIN_KEEPS"] = aRewoundPrimaryContinues
	stories["REPL_REJOIN_PASSED"] = aRewoundPrimaryContinues
	stories["REPL_REJOIN_ENDS"] = func(w *world, prod, dr *side) {
		aRewoundPrimaryContinues(w, prod, dr)
		prod.takeBackup()
		w.replicate()
		w.restore(prod)
		w.replicate()
		expect(stateOf(dr) == NeedsResync, "a past rewind excuses a restored primary")
	}
	stories["REPL_FORGOT"] = func(w *world, _, dr *side) {
		w.replicate()
		dr.takeBackup()
		w.replicate()
		w.restore(dr)
		w.catchUp()
	}
	stories["REPL_SALVAGED_PROMOTE"] = func(w *world, prod, dr *side) {
		w.replicate()
		w.must(prod, Request{Op: OpDemote})
		w.rounds(5)
		dr.takeBackup()
		w.salvage(dr)
		a := w.direct(dr)
		_, err := Promote(a.owner(dr), a.ask)
		expect(errors.Is(err, errSalvaged), "a salvaged replica is promoted as if it had all writes")
	}
	stories["REPL_SALVAGED_TRANSFER"] = func(w *world, prod, dr *side) {
		w.replicate()
		w.direct(prod).write()
		pull, point := w.begin(dr), dr.seen.Link.Current
		_ = w.direct(dr).transfer(pull) // it lacks only its end
		dr.takeBackup()
		w.salvage(dr)
		_, _ = w.direct(dr).execute(dr, Request{Op: OpEnd, Link: link, Pull: pull})
		has := dr.list()
		expect(incoming(&has) == none && has.Link.Current == point && find(&has, point).Same,
			"a salvaged replica keeps the blocks of a transfer that began earlier")
		w.catchUp()
	}
}

// The primary goes back to a moment at which it offered a point that the replica has passed.
func aRewoundPrimaryContinues(w *world, prod, dr *side) {
	w.replicate()
	w.nowMs += hourMs
	w.direct(prod).write()
	w.begin(dr)
	prod.takeBackup()
	w.rounds(4)
	w.nowMs += hourMs
	w.replicate()
	newest := prod.present
	w.rewind(prod)
	w.catchUp()
	kept := diverged(dr)
	expect(len(kept) == 1, "the writes that the primary has lost are not kept")
	got, _ := dr.offline().read(kept[0].ID)
	expect(got == newest, "the kept snapshot has other contents")
}

func TestAReplicaThatWentBackCatchesUp(t *testing.T) {
	for name, goBack := range map[string]func(*world, *side){"rewind": (*world).rewind, "salvage": (*world).salvage} {
		if why := tell(func(w *world, _, dr *side) {
			w.replicate()
			dr.takeBackup()
			w.replicate()
			w.replicate()
			goBack(w, dr)
			w.catchUp()
		}); why != "" {
			t.Errorf("%s: %s", name, why)
		}
	}
}

// The head names a point whose entry in the snapshot table was never stored.
func TestAReplicaThatHasLostItsPointCatchesUp(t *testing.T) {
	if why := tell(func(w *world, _, dr *side) {
		w.replicate()
		table := dr.disk[1]
		w.direct(w.sides[0]).write()
		pull := w.begin(dr)
		_ = w.direct(dr).transfer(pull)
		_, _ = w.direct(dr).execute(dr, Request{Op: OpEnd, Link: link, Pull: pull})
		dr.takeBackup()
		dr.backup.disk[1] = table
		dr.backup.seen = blockmap.Result{Link: dr.seen.Link}
		w.salvage(dr)
		w.catchUp()
	}); why != "" {
		t.Error(why)
	}
}
