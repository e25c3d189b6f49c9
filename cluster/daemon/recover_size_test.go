package daemon

import (
	"bytes"
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"clade/cluster/core/report"
	"clade/cluster/setup/recovery"
	"clade/membership"
	"clade/raid"
)

// A thin volume has grown since the only metadata backup that is left. The plan warns of that, and
// its advice brings back the data at the volume's end.
func TestRecoveryWarnsOfTheSizeOfAThinVolume(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 1, 1)
	n, file, data := l.nodes[0], filepath.Join(t.TempDir(), "state"), pattern(4096, 1)
	propose := func(c membership.Body, sizeBytes uint64) {
		t.Helper()
		n.propose(c)
		n.until("the volume has its size", func(s *report.LocalStatus) bool {
			v := volumeIn(s, 1)
			return v != nil && v.Health == "healthy" && v.SizeBytes == sizeBytes
		})
	}
	propose(&membership.Create{Slot: 1, Name: "thin", SizeBytes: 8 << 20, Thin: true,
		Layout: raid.Layout{K: 1, UnitBytes: 64 << 10}}, 8<<20)
	n.copied()
	_, err := recovery.ExportState(n.dir, nil, file)
	l.must(err)
	grow := &membership.Grow{Vol: volumeIn(n.status(), 1).ID, SizeBytes: 16 << 20}
	propose(grow, 16<<20)
	l.must(l.open(1).WriteAt(l.within(patience), data, 12<<20))
	l.stopAll()
	n.loses()
	l.editFile(filepath.Join(n.dir, "disk"), func(raw []byte) []byte {
		return bytes.ReplaceAll(raw, []byte("CLADECPY"), make([]byte, 8))
	})

	opt := n.recovery(nil)
	opt.State, opt.Config = file, n.config()
	r, err := recovery.Prepare(opt, false)
	l.must(err)
	notes := strings.Join(r.Plan.Notes, "\n")
	if !strings.Contains(notes, "8.0 MiB") || !strings.Contains(notes, "clade volume grow e7.1") {
		t.Errorf("no warning in %q", notes)
	}
	l.must(r.Gather(l.within(patience), "secret"))
	l.must(r.Found())
	_, err = r.Tell()
	l.must(errors.Join(err, r.Close()))
	n.start()
	l.withDisks(1)
	propose(grow, 16<<20)
	l.expectData(l.open(1), data, 12<<20)
}
