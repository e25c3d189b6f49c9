package history

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"hash/crc32"
	"iter"
	"maps"
	"math"
	"slices"

	"clade/cluster/core/wire"
)

// Figures has the I/O of one volume or disk, as totals or as rates per second.
type Figures [6]float64

// The figures of a volume. A latency is the sum over all requests.
const (
	ReadOps = iota
	WriteOps
	ReadBytes
	WriteBytes
	ReadNs
	WriteNs
)

// The figures of a disk. It has ReadOps and ReadNs for the reads that waited for the device, and
// WriteOps and WriteNs for its durable writes. These two cover all requests to the device.
const (
	DiskOps   = ReadBytes
	DiskBytes = WriteBytes
)

// The figures of a volume's size, which are not rates.
const (
	AllocatedMiB = iota
	WrittenMiB
	sizeFigures // their number
)

func (f *Figures) add(other Figures, factor float64) {
	for i := range f {
		f[i] += other[i] * factor
	}
}

// ReadLatencyNs returns the mean latency of a read, or 0 if there was none.
func (f Figures) ReadLatencyNs() int64 { return mean(f[ReadNs], f[ReadOps]) }

// WriteLatencyNs is ReadLatencyNs for writes.
func (f Figures) WriteLatencyNs() int64 { return mean(f[WriteNs], f[WriteOps]) }

func mean(sum, count float64) int64 {
	if count == 0 {
		return 0
	}
	return int64(sum / count)
}

// Space is the capacity of the cluster, or of a disk class.
type Space struct {
	Allocated uint64 `json:"a"`
	Written   uint64 `json:"w"`
	Free      uint64 `json:"f"`
}

// Summary is what is recorded of the whole cluster for one interval.
type Summary struct {
	Seconds    float64         `json:"s"` // the part of the interval that was recorded
	Ops        float64         `json:"n"`
	ReadBytes  float64         `json:"r"`
	WriteBytes float64         `json:"w"`
	Latencies  wire.LoadCounts `json:"l"`
	// Space is as of the interval's end, by disk class. The whole cluster has the empty name.
	Space map[string]Space `json:"c,omitempty"`
}

// add adds a later part of the same interval.
func (s *Summary) add(later *Summary) {
	s.Seconds += later.Seconds
	s.Ops += later.Ops
	s.ReadBytes += later.ReadBytes
	s.WriteBytes += later.WriteBytes
	s.Latencies.Add(&wire.LoadCounts{}, &later.Latencies)
	if later.Space != nil {
		s.Space = later.Space
	}
}

// totals accumulates an interval. Idle volumes and disks have no entry.
type totals struct {
	Summary
	volumes, disks byID
	// sizes has each volume's latest size. To bound the file, only one minute an hour stores it.
	sizes byID
}

type byID map[uint32]*Figures

func newTotals() *totals { return &totals{volumes: byID{}, disks: byID{}} }

func (m byID) add(id uint32, f Figures, factor float64) {
	if f == (Figures{}) {
		return
	}
	sum := m[id]
	if sum == nil {
		sum = &Figures{}
		m[id] = sum
	}
	sum.add(f, factor)
}

func (t *totals) add(r *record) {
	t.Summary.add(&r.Summary)
	for id, rates := range r.volumes.all() {
		t.volumes.add(id, rates, r.Seconds)
	}
	for id, rates := range r.disks.all() {
		t.disks.add(id, rates, r.Seconds)
	}
	if len(r.sizes.encoded) > 0 {
		t.sizes = byID{}
		for id, size := range r.sizes.all() {
			t.sizes.add(id, size, 1)
		}
	}
}

// record is a stored interval. Its rows point into the file, and are valid during the transaction.
//
// It is encoded as a checksum, and then the summary as JSON and the three lists of rows, each after
// its length.
type record struct {
	Summary
	startS, endS          int64 // Unix time
	volumes, disks, sizes rows
	encoded               []byte
}

// rows lists volumes or disks by id. Each row has the difference to the previous id as a varint,
// and three bytes for each pair of figures.
type rows struct {
	encoded []byte
	figures int // in each row
}

const (
	checksumBytes = 4
	// These bound the file. They allow for 4,096 volumes and 512 disks that are all busy. Beyond
	// that, the least busy volumes are recorded as idle.
	volumesMax = 4096
	rowsMax    = volumesMax + 512
)

// A figure is stored as a float with 6 bits of exponent and 6 bits of mantissa. That covers 2^-20
// to 2^44 with an error below 1 %, and makes a year of 4,096 volumes fit.
const (
	droppedBits = 23 - 6
	lowestCode  = (127 - 20) << 6
	highestCode = 1<<12 - 1
)

func pack(rate float64) uint32 {
	if rate <= 0 {
		return 0
	}
	rounded := (math.Float32bits(float32(rate)) + 1<<(droppedBits-1)) >> droppedBits
	return min(max(rounded, lowestCode+1)-lowestCode, highestCode)
}

func unpack(code uint32) float64 {
	if code == 0 {
		return 0
	}
	return float64(math.Float32frombits((code + lowestCode) << droppedBits))
}

// encodeRows encodes the first figures of the totals, as rates. If there are more totals than the
// limit, it takes those whose first two figures are largest.
func encodeRows(m byID, figures int, seconds float64, limit int) (b []byte) {
	ids := slices.Collect(maps.Keys(m))
	if len(ids) > limit {
		slices.SortFunc(ids, func(a, b uint32) int { return cmp.Compare(m[b][0]+m[b][1], m[a][0]+m[a][1]) })
		ids = ids[:limit]
	}
	slices.Sort(ids)
	previous := uint32(0)
	for _, id := range ids {
		b, previous = binary.AppendUvarint(b, uint64(id-previous)), id
		for f, i := m[id], 0; i < figures; i += 2 {
			pair := pack(f[i]/seconds) | pack(f[i+1]/seconds)<<12
			b = append(b, byte(pair), byte(pair>>8), byte(pair>>16))
		}
	}
	return b
}

func (r rows) all() iter.Seq2[uint32, Figures] {
	return func(yield func(uint32, Figures) bool) {
		for b, id := r.encoded, uint32(0); len(b) > 0; {
			step, n := binary.Uvarint(b)
			b, id = b[n:], id+uint32(step)
			var f Figures
			for i := 0; i < r.figures; b, i = b[3:], i+2 {
				pair := uint32(b[0]) | uint32(b[1])<<8 | uint32(b[2])<<16
				f[i], f[i+1] = unpack(pair&highestCode), unpack(pair>>12)
			}
			if !yield(id, f) {
				return
			}
		}
	}
}

// find returns the figures of one volume or disk, which are zero if it has no row.
func (r rows) find(wanted uint32) Figures {
	for id, f := range r.all() {
		if id == wanted {
			return f
		}
	}
	return Figures{}
}

// encode requires that some time was recorded.
func (t *totals) encode(startS int64) []byte {
	summary, _ := json.Marshal(&t.Summary) // it has only finite numbers
	b := make([]byte, checksumBytes)
	for _, part := range [][]byte{
		summary,
		encodeRows(t.volumes, len(Figures{}), t.Seconds, max(rowsMax-len(t.disks), 0)),
		encodeRows(t.disks, len(Figures{}), t.Seconds, rowsMax),
		encodeRows(t.sizes, sizeFigures, 1, volumesMax),
	} {
		b = append(binary.LittleEndian.AppendUint32(b, uint32(len(part))), part...)
	}
	binary.LittleEndian.PutUint32(b, checksum(b, startS))
	return b
}

// checksum covers the record's key, so that a damaged key cannot move it to another time.
func checksum(b []byte, startS int64) uint32 {
	return crc32.Update(crc32.ChecksumIEEE(key(startS)), crc32.IEEETable, b[checksumBytes:])
}

// decode returns nil for a record that is missing or damaged.
func decode(b []byte, startS, stepS int64) *record {
	if len(b) < checksumBytes || binary.LittleEndian.Uint32(b) != checksum(b, startS) {
		return nil
	}
	var parts [4][]byte
	for i, rest := 0, b[checksumBytes:]; i < len(parts); i++ {
		length := binary.LittleEndian.Uint32(rest)
		parts[i], rest = rest[4:4+length], rest[4+length:]
	}
	r := &record{startS: startS, endS: startS + stepS, encoded: b, volumes: rows{parts[1], len(Figures{})},
		disks: rows{parts[2], len(Figures{})}, sizes: rows{parts[3], sizeFigures}}
	if json.Unmarshal(parts[0], &r.Summary) != nil {
		return nil
	}
	return r
}
