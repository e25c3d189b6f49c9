package transfer

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"
	"testing/iotest"

	"clade/raid"
	"clade/raid/blockmap"
)

const sector = raid.SectorBytes

var (
	header    = Header{ID: [16]byte{1}, Name: "a", Size: 4 * ZerosMax, From: sector}
	errBroken = errors.New("the pipe is broken")
)

// readAll returns the records of a stream, and how it ends.
func readAll(stream io.Reader) (spans [][2]uint64, _ error) {
	r, err := NewReader(stream)
	for err == nil {
		var record Record
		if record, err = r.Next(); err == nil {
			spans = append(spans, [2]uint64{record.Offset, record.Bytes})
		}
	}
	return spans, err
}

// shortStream writes zeros, a gap, data and zeros again.
func shortStream(to io.Writer) error {
	w, err := NewWriter(to, header)
	for _, write := range []func() error{
		func() error { return w.Zeros(sector, sector) },
		func() error { return w.Data(4*sector, make([]byte, sector)) },
		func() error { return w.Data(5*sector, bytes.Repeat([]byte{1}, sector)) },
		func() error { return w.Zeros(6*sector, sector) },
		w.Close,
	} {
		if err == nil {
			err = write()
		}
	}
	return err
}

func TestMalformedHeadersAreNeitherWrittenNorRead(t *testing.T) {
	for name, edit := range map[string]func(*Header){
		"no id":                 func(h *Header) { h.ID, h.Base = [16]byte{}, [16]byte{2} },
		"an odd size":           func(h *Header) { h.Size++ },
		"an odd resume offset":  func(h *Header) { h.From++ },
		"its own base":          func(h *Header) { h.Base = h.ID },
		"resumed after its end": func(h *Header) { h.From = h.Size + sector },
	} {
		h := header
		edit(&h)
		_, writing := NewWriter(io.Discard, h)
		if _, reading := NewReader(bytes.NewReader(h.encode())); writing == nil || reading == nil {
			t.Errorf("%s: writing: %v; reading: %v", name, writing, reading)
		}
	}
}

// All checksums match, so only the reader's checks keep these from the volume.
func TestMalformedRecordsAreDamage(t *testing.T) {
	for name, c := range map[string]struct {
		offset uint64
		length uint32
	}{
		"before the resume offset": {0, sector},
		"after the end":            {header.Size + sector, sector},
		"across the end":           {header.Size - sector, 2 * sector},
		"empty":                    {sector, 0},
		"not whole sectors":        {sector, 1},
		"too many zeros":           {sector, ZerosMax + sector},
	} {
		var out bytes.Buffer
		w, _ := NewWriter(&out, header)
		_ = errors.Join(w.record(c.offset, c.length|zerosBit, nil), w.Close())
		if spans, err := readAll(&out); len(spans) > 0 || !errors.Is(err, errDamaged) {
			t.Errorf("%s: %v, %v", name, spans, err)
		}
	}
}

func TestAWriterRefusesDataOutOfOrderOrBounds(t *testing.T) {
	for name, offset := range map[string]uint64{
		"before the resume offset": 0, "across the end": header.Size - sector, "after the end": header.Size + sector,
	} {
		w, _ := NewWriter(io.Discard, header)
		if w.Zeros(offset, 2*sector) == nil || w.Data(offset, make([]byte, 2*sector)) == nil {
			t.Errorf("%s: it is accepted", name)
		}
	}
}

func TestZerosKeepTheirPlaceAroundAGap(t *testing.T) {
	var out bytes.Buffer
	_ = shortStream(&out)
	want := [][2]uint64{{sector, sector}, {4 * sector, sector}, {5 * sector, sector}, {6 * sector, sector}}
	if spans, err := readAll(&out); !slices.Equal(spans, want) || !errors.Is(err, io.EOF) {
		t.Errorf("%v, %v", spans, err)
	}
}

func TestALongRunOfZerosIsSentWhileItLasts(t *testing.T) {
	var out bytes.Buffer
	w, _ := NewWriter(&out, header)
	_ = w.Zeros(sector, ZerosMax)
	if spans, _ := readAll(&out); len(spans) != 1 {
		t.Errorf("%v", spans)
	}
}

// failingOnce fails one write, as a full file system does until a file is deleted.
type failingOnce struct{ after int }

func (w *failingOnce) Write(b []byte) (int, error) {
	if w.after--; w.after == -1 {
		return 0, errBroken
	}
	return len(b), nil
}

func TestEveryFailedWriteIsReported(t *testing.T) {
	const writes = 8 // the header, four records and the data of one, the end and its sum
	for after := range writes + 1 {
		if err := shortStream(&failingOnce{after}); errors.Is(err, errBroken) != (after < writes) {
			t.Errorf("after %d writes: %v", after, err)
		}
	}
}

func TestAStreamThatEndsEarlySaysWhy(t *testing.T) {
	var out bytes.Buffer
	_ = shortStream(&out)
	for n := len(magic); n < out.Len(); n += 4 {
		if _, err := readAll(bytes.NewReader(out.Bytes()[:n])); !errors.Is(err, errCut) {
			t.Fatalf("cut after %d bytes: %v", n, err)
		}
	}
	for _, n := range []int{0, len(magic), headerBytes, out.Len() - 1} {
		failing := io.MultiReader(bytes.NewReader(out.Bytes()[:n]), iotest.ErrReader(errBroken))
		if _, err := readAll(failing); !errors.Is(err, errBroken) {
			t.Errorf("broken after %d bytes: %v", n, err)
		}
	}
	for _, at := range []int{headerBytes - 5, out.Len() - 1} {
		damaged := bytes.Clone(out.Bytes())
		damaged[at]++
		if _, err := readAll(bytes.NewReader(damaged)); !errors.Is(err, errDamaged) {
			t.Errorf("damaged at byte %d: %v", at, err)
		}
	}
}

func TestACutterPassesOnExactlyOneStream(t *testing.T) {
	var out bytes.Buffer
	_ = shortStream(&out)
	whole := out.Bytes()
	damaged := slices.Concat(whole[:headerBytes], make([]byte, recordBytes))
	for name, c := range map[string]struct {
		passed      []byte
		rest        io.Reader
		err, broken error
	}{
		"another follows": {whole, bytes.NewReader(whole), nil, nil},
		"truncated":       {whole[:len(whole)-1], bytes.NewReader(nil), nil, errCut},
		"damaged":         {damaged, bytes.NewReader(whole), nil, errDamaged},
		"a broken pipe":   {whole[:len(whole)-1], iotest.ErrReader(errBroken), errBroken, errBroken},
	} {
		cutter, _ := NewCutter(io.MultiReader(bytes.NewReader(c.passed), c.rest))
		got, err := io.ReadAll(cutter)
		if !bytes.Equal(got, c.passed) || !errors.Is(err, c.err) || !errors.Is(cutter.Broken(), c.broken) {
			t.Errorf("%s: %d bytes, %v, broken by %v", name, len(got), err, cutter.Broken())
		}
	}
}

func TestAFullStreamNeedsAVolumeWithoutDataOrSnapshots(t *testing.T) {
	for name, c := range map[string]struct {
		has  blockmap.Result
		want error
	}{
		"data":              {blockmap.Result{}, ErrNotEmpty},
		"an empty snapshot": {blockmap.Result{Empty: true, Snapshots: make([]blockmap.Snapshot, 1)}, ErrNotEmpty},
		"a full table": {blockmap.Result{Snapshots: make([]blockmap.Snapshot, blockmap.SnapshotsMax)},
			blockmap.ErrMany},
		"a discarded copy": {blockmap.Result{Empty: true, Copying: blockmap.Copy{ID: [16]byte{9}, Discarded: true}},
			nil},
	} {
		if _, err := (&Target{Has: c.has}).Fits(&Header{ID: [16]byte{1}, Name: "a"}); !errors.Is(err, c.want) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
