package backup

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// twoBackups has parts with the blocks 0-7 and 8-15, and a newer one with 2-3.
func twoBackups(t testing.TB) *fixture {
	f := inMemory(t, 16)
	f.write(0, 16)
	f.backUp()
	time.Sleep(time.Millisecond)
	f.write(2, 2)
	f.backUp()
	return f
}

func TestDamageIsFoundAndRepaired(t *testing.T) {
	for how, spoil := range map[string]func([]byte) []byte{
		"missing":   func([]byte) []byte { return nil },
		"truncated": func(b []byte) []byte { return b[:len(b)-1] },
		"header":    func(b []byte) []byte { b[40] ^= 1; return b },
		"body":      func(b []byte) []byte { b[len(b)-20] ^= 1; return b },
	} {
		for kind, reread := range map[string]uint64{"part": 6, "index": 16} {
			t.Run(how+" "+kind, func(t *testing.T) {
				f := twoBackups(t)
				name := f.memory.names(kind)[0]
				f.memory.data[name] = spoil(f.memory.data[name])
				if err := f.restore(f.series().Newest()); kind == "index" {
					must(t, err)
				} else if wantError(t, err, ErrDamaged); !strings.Contains(err.Error(), name) {
					t.Fatal(err)
				}
				for slice := range 3 {
					_, err := f.Verify(t.Context(), testSeries, VerifyOptions{Slice: slice, Of: 3})
					must(t, err)
				}
				if s := f.series(); !s.NeedsRepair() || len(s.Damaged) != 1 {
					t.Fatalf("%+v", s)
				}
				read := f.backUp().ReadBytes / BlockBytes
				s := f.series()
				if read != reread || s.NeedsRepair() || s.Backups[0].Damage == "" {
					t.Fatalf("read %d blocks: %+v", read, s)
				}
				must(t, f.restore(s.Newest()))
			})
		}
	}
}

func TestSwappedObjectsAreRejected(t *testing.T) {
	f := inMemory(t, 8)
	for range 2 {
		f.write(0, 8)
		f.backUp()
	}
	names := f.memory.names("part")
	f.memory.data[names[1]] = f.memory.data[names[0]]
	wantError(t, f.restore(f.series().Newest()), ErrDamaged)
}

func TestSalvage(t *testing.T) {
	f := twoBackups(t)
	f.write(15, 1)
	f.backUp()
	b := f.series().Newest()
	for _, step := range []struct {
		lost string
		gap  Span
	}{
		{f.memory.names("part")[2], Span{2 * BlockBytes, 2 * BlockBytes}},
		{f.memory.names("index")[1], Span{0, 15 * BlockBytes}}, // now the part might have had any block
	} {
		delete(f.memory.data, step.lost)
		image, gaps, err := extract(t.Context(), f.Repository, b, b.Volumes[0], true)
		must(t, err)
		clear(f.image[step.gap.Offset:][:step.gap.Bytes])
		if !slices.Equal(gaps, []Span{step.gap}) || !bytes.Equal(image, f.image) {
			t.Fatalf("without %s: gaps %v, or wrong bytes", step.lost, gaps)
		}
	}
}

func TestAnUnreadableManifestIsNotSkipped(t *testing.T) {
	f := twoBackups(t)
	older := f.series().Backups[0]
	name := f.memory.names("manifest")[1]
	check := func(cause string) {
		t.Helper()
		s := f.series()
		s.Expect(f.row.Committed, f.row.Time)
		_, err := Find([]Series{s}, Query{Volume: "db"})
		if err == nil || !strings.Contains(err.Error(), cause) || !strings.Contains(err.Error(), "db@"+older.Stamp()) {
			t.Fatal(err)
		}
		b, err := Find([]Series{s}, Query{Volume: "db", Time: older.Stamp()})
		must(t, err)
		must(t, f.restore(b))
	}
	f.memory.hook = func(_, requested string) error { return map[string]error{name: errInjected}[requested] }
	check("injected")
	f.memory.hook = nil
	f.memory.data[name] = []byte("garbage")
	check("damaged")
	delete(f.memory.data, name)
	check("does not exist")
	_, err := f.putJSON(t.Context(), name, map[string]int{"version": Version + 1, "volumes": 7}, time.Time{})
	must(t, err)
	check("newer release")
	wantError(t, f.CheckSeries(t.Context(), testSeries, 2, f.row.Committed), ErrNewer)
}

// FuzzObjects replaces the contents of one object, as someone who has the key could. No reader may
// crash or write outside the volume.
func FuzzObjects(f *testing.F) {
	golden := openGolden(f)
	stored := &memory{objects: &objects{data: map[string][]byte{}}}
	must(f, golden.store.list(f.Context(), "", func(name string, _ int64) {
		stored.data[name] = readFile(f, "testdata/v1/"+name)
	}))
	names := stored.names("")
	for i, name := range names {
		var plain bytes.Buffer
		must(f, golden.get(f.Context(), &plain, name, partBytesMax))
		f.Add(uint8(i), plain.Bytes())
	}
	golden.store = stored
	f.Fuzz(func(t *testing.T, which uint8, contents []byte) {
		name := names[int(which)%len(names)]
		defer func(old []byte) { stored.data[name] = old }(stored.data[name])
		var sealed bytes.Buffer
		must(t, golden.seal(&sealed, name, func(w io.Writer) error {
			_, err := w.Write(contents)
			return err
		}))
		stored.data[name] = sealed.Bytes()
		all, _ := golden.List(t.Context(), "")
		chosen, _, _ := Site(all, Query{}, time.Time{})
		for _, c := range chosen {
			for _, v := range c.Volumes {
				if v.Size <= 1<<20 {
					_, _, _ = extract(t.Context(), golden, c.Backup, v, true)
				}
			}
		}
	})
}

func FuzzPart(f *testing.F) {
	var file bytes.Buffer
	w := newPartWriter(&file, extents{0, 9}.set())
	must(f, w.add([]uint64{1, 5}, append(make([]byte, 2*BlockBytes-1), 1)))
	f.Add(file.Bytes())
	f.Fuzz(func(t *testing.T, file []byte) {
		p, data, err := parsePart(slices.Clone(file))
		if err != nil {
			return
		}
		if !p.Data.valid() || !p.Zeros.valid() || p.Data.set().GetCardinality()*BlockBytes != uint64(len(data)) {
			t.Fatalf("%+v with %d bytes", p, len(data))
		}
	})
}

func TestNothingIsDeletedWhileAManifestIsUnreadable(t *testing.T) {
	f := twoBackups(t)
	name := f.memory.names("manifest")[0]
	f.memory.data[name][40] ^= 1
	f.snapshot()
	result, err := f.Run(t.Context(), f.job())
	must(t, err)
	wantError(t, result.SweepError, ErrDamaged)
	f.memory.data[name][40] ^= 1
	f.restoreAll(3)
}

func TestAnObjectThatTheServerCannotReadIsRepaired(t *testing.T) {
	synctest.Test(t, testUnreadableObject)
}

func testUnreadableObject(t *testing.T) {
	f := twoBackups(t)
	failing := map[string]error{f.memory.names("part")[0]: errServer}
	outage := true
	f.memory.hook = func(_, name string) error {
		if outage && failing[name] != nil {
			failing[markerName] = errServer
		}
		return failing[name]
	}
	_, err := f.Verify(t.Context(), testSeries, VerifyOptions{})
	if wantError(t, err, errServer); len(f.memory.names(damagedSuffix)) > 0 {
		t.Fatal("an outage was taken for damage")
	}
	outage = false
	delete(failing, markerName)
	if s, err := f.Verify(t.Context(), testSeries, VerifyOptions{}); err != nil || !s.NeedsRepair() {
		t.Fatalf("%+v, %v", s, err)
	}
	f.backUp()
	must(t, f.restore(f.series().Newest()))

	failing[f.memory.names("manifest")[2]] = errServer
	err = f.CheckSeries(t.Context(), testSeries, 3, f.row.Committed)
	if wantError(t, err, errServer); errors.Is(err, ErrDiverged) {
		t.Fatal("a server's failure has ended the series")
	}
}

func TestASeriesThatNeedsANewerWriterIsOnlyRead(t *testing.T) {
	f := twoBackups(t)
	name := f.memory.names("manifest")[1]
	var m Manifest
	must(t, f.getJSON(t.Context(), name, &m))
	m.WriterVersion = Version + 1
	delete(f.memory.data, name)
	_, err := f.putJSON(t.Context(), name, m, time.Time{})
	must(t, err)
	_, err = f.Run(t.Context(), f.job())
	wantError(t, err, ErrNewer)
	f.restoreAll(2)
}

func TestAnUnreadableMarkerPreventsNoRestore(t *testing.T) { synctest.Test(t, testUnreadableMarker) }

func testUnreadableMarker(t *testing.T) {
	f := twoBackups(t)
	failing := map[string]error{markerName: errServer}
	f.memory.hook = func(_, name string) error { return failing[name] }
	wantError(t, f.present(t.Context()), errServer)
	f.readOnly = true
	must(t, f.present(t.Context()))
	f.restoreAll(2)
	for _, name := range f.memory.names("manifest") {
		failing[name] = errServer
	}
	wantError(t, f.present(t.Context()), errServer)
}

func TestAnUnreadableManifestStopsNoRenewalOfLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := inMemory(t, 32)
		f.lock = 2 * day
		f.row.Keep = Keep{Daily: 9}
		f.write(0, 32)
		f.backUp()
		part := f.memory.names("part")[0]
		failing := map[string]error{"get " + f.memory.names("manifest")[0]: errServer}
		for range 4 {
			time.Sleep(day)
			f.write(0, 32)
			f.snapshot()
			_, err := f.Run(t.Context(), f.job())
			must(t, err)
			f.memory.hook = func(request, name string) error { return failing[request+" "+name] }
		}
		if left := time.Until(f.memory.locks[part]); left < f.lock {
			t.Errorf("%s is locked for %v", part, left)
		}
	})
}
