package transfer

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"clade/raid"
	"clade/raid/blockmap"
)

const sizeOfVolume = 3*RecordBytesMax + 5*raid.BlockBytes + 3*raid.SectorBytes

// volume returns data with long and short parts of zeros.
func volume(seed uint64) []byte {
	rnd := rand.New(rand.NewPCG(seed, 1))
	b := make([]byte, sizeOfVolume)
	for at := 0; at < len(b); {
		n := min(raid.SectorBytes*(1+rnd.IntN(1<<rnd.IntN(13))), len(b)-at)
		if rnd.IntN(2) == 0 {
			for i := range n {
				b[at+i] = byte(rnd.Uint32())
			}
		}
		at += n
	}
	return b
}

func send(t *testing.T, v []byte, from uint64) []byte {
	t.Helper()
	var out bytes.Buffer
	w, err := NewWriter(&out, Header{ID: [16]byte{1}, Name: "before – vor", TimeMs: 99, Size: uint64(len(v)), From: from})
	for at := from; err == nil && at < uint64(len(v)); {
		n := min(at+10*raid.BlockBytes, uint64(len(v)))
		err = w.Data(at, v[at:n])
		at = n
	}
	if err == nil {
		err = w.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

// receive writes a stream into a volume, up to the first error.
func receive(r io.Reader, v []byte) (next uint64, err error) {
	s, err := NewReader(r)
	if err != nil {
		return 0, err
	}
	for {
		x, err := s.Next()
		if errors.Is(err, io.EOF) {
			return s.Header.Size, nil
		}
		var cut *Interrupted
		if errors.As(err, &cut) {
			return cut.Next, err
		}
		to := v[x.Offset : x.Offset+x.Bytes]
		clear(to[copy(to, x.Data):])
	}
}

func TestACopyIsTheSame(t *testing.T) {
	for seed := range uint64(20) {
		v, got := volume(seed), bytes.Repeat([]byte{7}, sizeOfVolume)
		s := send(t, v, 0)
		if len(s) > len(v) {
			t.Errorf("%d bytes became %d: zeros use space", len(v), len(s))
		}
		if _, err := receive(bytes.NewReader(s), got); err != nil || !bytes.Equal(got, v) {
			t.Fatalf("volume %d differs after the transfer: %v", seed, err)
		}
	}
	r, err := NewReader(bytes.NewReader(send(t, volume(1), 0)))
	if err != nil || r.Header != (Header{ID: [16]byte{1}, Name: "before – vor", TimeMs: 99, Size: sizeOfVolume}) {
		t.Errorf("the header arrives as %+v: %v", r.Header, err)
	}
}

// A stream is cut at any point, and resumed at the offset in the error. The final copy is
// identical.
func TestInterrupted(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	v := volume(3)
	for range 20 {
		got := bytes.Repeat([]byte{7}, sizeOfVolume)
		from, cuts := uint64(0), 0
		for from < sizeOfVolume || cuts == 0 {
			s := send(t, v, from)
			if cuts < 5 {
				s = s[:headerBytes+rnd.IntN(len(s)-headerBytes)]
			}
			next, err := receive(bytes.NewReader(s), got)
			if cuts >= 5 && err != nil {
				t.Fatal(err)
			}
			if next < from {
				t.Fatalf("a copy that resumed at %d would resume at %d", from, next)
			}
			from = next
			cuts++
		}
		if !bytes.Equal(got, v) {
			t.Fatal("an interrupted copy is not the same")
		}
	}
}

// Any damage makes the transfer fail, and all data before the offset in the error is correct.
func TestDamaged(t *testing.T) {
	rnd := rand.New(rand.NewPCG(2, 1))
	v := volume(4)
	good := send(t, v, 0)
	for range 60 {
		s := bytes.Clone(good)
		at := rnd.IntN(len(s))
		s[at] ^= 1 << rnd.IntN(8)
		got := make([]byte, sizeOfVolume)
		next, err := receive(bytes.NewReader(s), got)
		if err == nil {
			t.Fatalf("byte %d of %d is damaged, and the copy is accepted", at, len(s))
		}
		if !bytes.Equal(got[:next], v[:next]) {
			t.Fatalf("byte %d is damaged, and the copy is wrong before %d", at, next)
		}
	}
	r, _ := NewReader(bytes.NewReader(good))
	first, _ := r.Next()
	second := headerBytes + recordBytes + len(first.Data)
	lacking := append(bytes.Clone(good[:headerBytes]), good[second:]...)
	if next, err := receive(bytes.NewReader(lacking), make([]byte, sizeOfVolume)); err == nil || next != 0 {
		t.Errorf("a record is missing, and the copy would resume at %d: %v", next, err)
	}
}

// The record is invalid although all checksums match.
func TestALengthWithoutData(t *testing.T) {
	var out bytes.Buffer
	w, err := NewWriter(&out, Header{ID: [16]byte{1}, Name: "a", Size: 1 << 40})
	if err == nil {
		err = w.record(0, 5<<20, nil)
	}
	r, _ := NewReader(&out)
	if _, got := r.Next(); err != nil || !errors.Is(got, errDamaged) {
		t.Errorf("%v, %v", err, got)
	}
}

func TestForeignStreams(t *testing.T) {
	for _, s := range []string{"", "CLAD", "SQLite format 3", strings.Repeat("x", 500)} {
		if _, err := NewReader(strings.NewReader(s)); !errors.Is(err, ErrForeign) {
			t.Errorf("%.20q: %v", s, err)
		}
	}
	later := Header{ID: [16]byte{1}, Name: "a"}
	b := later.encode()
	b[8] = 2
	binary.LittleEndian.PutUint32(b[headerBytes-4:], crc32.Checksum(b[:headerBytes-4], castagnoli))
	if _, err := NewReader(bytes.NewReader(b)); err == nil || !strings.Contains(err.Error(), "later release") {
		t.Errorf("a stream of a later release: %v", err)
	}
	b = later.encode()
	b[12] = 1
	binary.LittleEndian.PutUint32(b[headerBytes-4:], crc32.Checksum(b[:headerBytes-4], castagnoli))
	if _, err := NewReader(bytes.NewReader(b)); err == nil || !strings.Contains(err.Error(), "flags 0x1") {
		t.Errorf("a stream with an unknown flag: %v", err)
	}
}

func TestWhatFits(t *testing.T) {
	a, b, c := [16]byte{1}, [16]byte{2}, [16]byte{3}
	has := func(same bool, part blockmap.Copy) Target {
		return Target{Has: blockmap.Result{Snapshots: []blockmap.Snapshot{{ID: a, Name: "a", Same: same}}, Copying: part}}
	}
	ready, part := has(true, blockmap.Copy{}), has(false, blockmap.Copy{ID: b, Base: a, Done: 50})
	empty := Target{Has: blockmap.Result{Empty: true}}
	for name, x := range map[string]struct {
		t    Target
		h    Header
		want string // a part of the error
	}{
		"the next one":           {ready, Header{ID: b, Base: a, Size: 100}, ""},
		"into an empty volume":   {empty, Header{ID: a, Size: 100}, ""},
		"over data":              {ready, Header{ID: b, Size: 100}, "receive into a new one"},
		"the rest":               {part, Header{ID: b, Base: a, Size: 100, From: 50}, ""},
		"from the beginning":     {part, Header{ID: b, Base: a, Size: 100}, ""},
		"too late":               {part, Header{ID: b, Base: a, Size: 100, From: 60}, "--at 50"},
		"the rest of all":        {part, Header{ID: b, Size: 100, From: 50}, "another --from"},
		"another one meanwhile":  {part, Header{ID: c, Base: a, Size: 100}, "part of another"},
		"a rest of nothing":      {ready, Header{ID: b, Base: a, Size: 100, From: 9}, "without --at"},
		"a gap":                  {ready, Header{ID: c, Base: b, Size: 100}, "one that both have"},
		"changes without a base": {empty, Header{ID: b, Base: a}, "without --from"},
		"the same name":          {ready, Header{ID: b, Base: a, Name: "a"}, "named a"},
		"changed":                {has(false, blockmap.Copy{}), Header{ID: b, Base: a}, "written to"},
		"open":                   {Target{Open: true}, Header{ID: b}, "open"},
	} {
		if _, err := x.t.Fits(&x.h); (err == nil) != (x.want == "") ||
			(err != nil && !strings.Contains(err.Error(), x.want)) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if done, err := ready.Fits(&Header{ID: a}); !done || err != nil {
		t.Errorf("a copy that is there already: %v, %v", done, err)
	}
}

// A receiver acts on the header before it has read the first record.
func TestADamagedHeaderIsNotReturned(t *testing.T) {
	b := header.encode()
	b[88]++ // the snapshot's id
	if _, err := NewReader(bytes.NewReader(b)); !errors.Is(err, errDamaged) {
		t.Error(err)
	}
}

func TestLongDataIsSplitIntoRecords(t *testing.T) {
	var out bytes.Buffer
	data, got := bytes.Repeat([]byte{1}, 2*RecordBytesMax), make([]byte, 2*RecordBytesMax)
	w, _ := NewWriter(&out, Header{ID: [16]byte{1}, Name: "a", Size: uint64(len(data))})
	if err := errors.Join(w.Data(0, data), w.Close()); err != nil {
		t.Fatal(err)
	}
	if _, err := receive(&out, got); err != nil || !bytes.Equal(got, data) {
		t.Errorf("the copy differs: %v", err)
	}
}

func TestZerosBetweenDataTakeNoSpaceInTheStream(t *testing.T) {
	data := make([]byte, 8*raid.BlockBytes)
	data[0], data[len(data)-1] = 1, 1
	if size := len(send(t, data, 0)); size > 3*raid.BlockBytes {
		t.Errorf("two blocks of data take %d bytes", size)
	}
}
