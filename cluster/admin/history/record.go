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
}

// record is a stored interval. Its rows point into the file, and are valid during the transaction.
//
// It is encoded as a checksum, the lengths of the summary and of the volumes' rows, the
// summary as JSON, the volumes' rows, and the disks' rows.
type record struct {
	Summary
	startS, endS   int64 // Unix time
	volumes, disks rows
	encoded        []byte
}

// rows has an id and six rates for each volume or disk, sorted by id.
type rows []byte

const (
	headerBytes = 12
	rowBytes    = 4 + 6*12/8
	// rowsMax bounds the file. It allows for 4,096 volumes and 512 disks that are all busy. Beyond
	// that, the least busy volumes are recorded as idle.
	rowsMax = 4096 + 512
)

// A rate is stored as a float with 6 bits of exponent and 6 bits of mantissa. That covers 2^-20 to
// 2^44 with an error below 1 %, and makes a year of 4,096 volumes fit.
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

// appendRows encodes the totals with the most requests, up to a limit.
func appendRows(b []byte, m byID, seconds float64, limit int) []byte {
	ids := slices.Collect(maps.Keys(m))
	if len(ids) > limit {
		ops := func(id uint32) float64 { return m[id][ReadOps] + m[id][WriteOps] }
		slices.SortFunc(ids, func(a, b uint32) int { return cmp.Compare(ops(b), ops(a)) })
		ids = ids[:limit]
	}
	slices.Sort(ids)
	for _, id := range ids {
		b = binary.LittleEndian.AppendUint32(b, id)
		for f, i := m[id], 0; i < len(f); i += 2 {
			pair := pack(f[i]/seconds) | pack(f[i+1]/seconds)<<12
			b = append(b, byte(pair), byte(pair>>8), byte(pair>>16))
		}
	}
	return b
}

func (r rows) id(row int) uint32 { return binary.LittleEndian.Uint32(r[row*rowBytes:]) }

func (r rows) rates(row int) (f Figures) {
	for b, i := r[row*rowBytes+4:], 0; i < len(f); b, i = b[3:], i+2 {
		pair := uint32(b[0]) | uint32(b[1])<<8 | uint32(b[2])<<16
		f[i], f[i+1] = unpack(pair&highestCode), unpack(pair>>12)
	}
	return f
}

func (r rows) all() iter.Seq2[uint32, Figures] {
	return func(yield func(uint32, Figures) bool) {
		for row := 0; row < len(r)/rowBytes && yield(r.id(row), r.rates(row)); row++ {
		}
	}
}

// find returns the rates of one volume or disk, which are zero if it was idle.
func (r rows) find(id uint32) Figures {
	for row := range len(r) / rowBytes {
		if r.id(row) == id {
			return r.rates(row)
		}
	}
	return Figures{}
}

// encode requires that some time was recorded.
func (t *totals) encode(startS int64) []byte {
	summary, _ := json.Marshal(&t.Summary) // it has only finite numbers
	b := make([]byte, headerBytes, headerBytes+len(summary)+rowBytes*(len(t.volumes)+len(t.disks)))
	b = appendRows(append(b, summary...), t.volumes, t.Seconds, max(rowsMax-len(t.disks), 0))
	binary.LittleEndian.PutUint32(b[4:], uint32(len(summary)))
	binary.LittleEndian.PutUint32(b[8:], uint32(len(b)-headerBytes-len(summary)))
	b = appendRows(b, t.disks, t.Seconds, rowsMax)
	binary.LittleEndian.PutUint32(b, checksum(b, startS))
	return b
}

// checksum covers the record's key, so that a damaged key cannot move it to another time.
func checksum(b []byte, startS int64) uint32 {
	return crc32.Update(crc32.ChecksumIEEE(key(startS)), crc32.IEEETable, b[4:])
}

// decode returns nil for a record that is missing or damaged.
func decode(b []byte, startS, stepS int64) *record {
	if len(b) < headerBytes || binary.LittleEndian.Uint32(b) != checksum(b, startS) {
		return nil
	}
	summaryEnd := headerBytes + binary.LittleEndian.Uint32(b[4:])
	volumesEnd := summaryEnd + binary.LittleEndian.Uint32(b[8:])
	r := &record{startS: startS, endS: startS + stepS, encoded: b,
		volumes: b[summaryEnd:volumesEnd], disks: b[volumesEnd:]}
	if json.Unmarshal(b[headerBytes:summaryEnd], &r.Summary) != nil {
		return nil
	}
	return r
}
