package diskimage

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"testing"
	"time"

	"clade/cluster/refusal"
	"clade/integration/need"
)

var changes = flag.Int("changes", 100, "how many damaged qcow2 images to compare with qemu-img; the full run has 2000")

// importBytesMax limits all that one import allocates, including what it frees again.
const importBytesMax = 64 << 20

const (
	fromRaw  = "qemu-img convert -O qcow2 raw out "
	rewrite  = "; qemu-io -t unsafe -c 'write 9k 3k' -c 'write -z 64k 70k' -c 'write 3M 1k' -c 'discard 160k 32k' out"
	snapshot = "; qemu-img snapshot -c s out"
)

var qcow2Recipes = []string{
	fromRaw + rewrite,
	fromRaw + "-o compat=0.10,cluster_size=4k" + snapshot + rewrite,
	fromRaw + "-c -o cluster_size=4k",
	fromRaw + "-c -o compression_type=zstd,cluster_size=16k" + rewrite,
	fromRaw + "-o extended_l2=on" + rewrite,
	fromRaw + "-c -o extended_l2=on,cluster_size=16k,refcount_bits=64" + snapshot + rewrite,
	fromRaw + "-o cluster_size=512,refcount_bits=1",
	fromRaw + "-o cluster_size=8k,refcount_bits=4" + snapshot + rewrite + snapshot + "; qemu-img resize out 20M",
	fromRaw + "-o cluster_size=4k,lazy_refcounts=on; qemu-img bitmap --add out b" + rewrite,
	"qemu-img create -f qcow2 -o preallocation=metadata,cluster_size=32k out 3200k" + rewrite,
}

// metadataWords groups the offsets of the words that are worth changing by their cluster, so that
// small tables are hit as often as large ones. It omits uncompressed data and most unused entries.
func metadataWords(t *testing.T, stored []byte) (groups [][]int) {
	extents, err := exec.Command("qemu-img", "map", "--output=json", "out").Output()
	check(t, err)
	metadata := bytes.Clone(stored)
	var mapped []struct{ Offset, Length int }
	check(t, json.Unmarshal(extents, &mapped))
	for _, x := range mapped {
		if x.Offset != 0 {
			clear(metadata[x.Offset:min(x.Offset+x.Length, len(metadata))])
		}
	}
	clusterBytes := 1 << binary.BigEndian.Uint32(stored[20:])
	for start := 0; start < len(metadata); start += clusterBytes {
		var words []int
		for at := start; at+8 <= min(start+clusterBytes, len(metadata)); at += 8 {
			if len(bytes.Trim(metadata[max(start, at-8):at+8], "\x00")) > 0 {
				words = append(words, at)
			}
		}
		if full := len(words) == clusterBytes/8; len(words) > 0 && (!full || start/clusterBytes%4 == 0) {
			groups = append(groups, words)
		}
	}
	var header []int
	for at := 0; at < 120; at += 8 {
		header = append(header, at)
	}
	return append(groups, header, header)
}

func damage(random *rand.Rand, stored []byte, groups [][]int) (_ []byte, description string) {
	pick := func(words []int) int { return words[random.IntN(len(words))] }
	group := groups[random.IntN(len(groups))]
	at := pick(group)
	stored = bytes.Clone(stored)
	old := binary.BigEndian.Uint64(stored[at:])
	word := old ^ 1<<random.IntN(64)
	switch random.IntN(12) {
	case 0:
		length := len(stored) - 1 - random.IntN(len(stored))>>random.IntN(12)
		return stored[:length], fmt.Sprint("cut to ", length)
	case 1:
		clear(stored[at&^511 : min(at|511+1, len(stored))])
		return stored, fmt.Sprint("zeros in the sector of byte ", at)
	case 2:
		word = 0
	case 3:
		word = old ^ random.Uint64N(256)<<(8*random.IntN(8))
	case 4:
		word = old | 0xffffffff<<(32*random.IntN(2))
	case 5:
		word = binary.BigEndian.Uint64(stored[pick(group):])
	case 6:
		word = binary.BigEndian.Uint64(stored[pick(groups[random.IntN(len(groups))]):])
	case 7:
		word = old + 512<<random.IntN(10)
	case 8:
		word = old ^ 1<<pick([]int{0, 1, 62, 63})
	}
	binary.BigEndian.PutUint64(stored[at:], word)
	return stored, fmt.Sprintf("%#x instead of %#x at byte %d", word, old, at)
}

// convertToRaw imports the file "out" into the file "ours".
func convertToRaw(t *testing.T) error {
	in, errIn := os.Open("out")
	ours, errOurs := os.Create("ours")
	check(t, errors.Join(errIn, errOurs))
	defer in.Close()
	defer ours.Close()
	image, err := Open(in, Options{Path: "out.qcow2"})
	if err != nil {
		return err
	}
	defer image.Close()
	err = image.Walk(func(offset int64, data []byte) error {
		for block := range slices.Chunk(data, 64<<10) {
			if bytes.Count(block, []byte{0}) < len(block) {
				_, err := ours.WriteAt(block, offset)
				check(t, err)
			}
			offset += int64(len(block))
		}
		return nil
	})
	check(t, ours.Truncate(image.Size))
	return err
}

// askQEMU fails unless "out" is free of corruption, and converts to the same bytes as "ours".
func askQEMU() error {
	const script = `qemu-img check -f qcow2 out || [ $? = 3 ] # leaked clusters
		qemu-img convert -f qcow2 -O raw out theirs
		[ $(wc -c < ours) = $(wc -c < theirs) ]
		qemu-img compare -f raw -F raw ours theirs
		rm ours theirs`
	if said, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %.500s", err, said)
	}
	return nil
}

func TestDamagedQcow2IsRightOrRefused(t *testing.T) {
	newDisk(t)
	seed := need.Seed(t)
	var refused int
	var slowest time.Duration
	var largest uint64
	for i, recipe := range qcow2Recipes {
		intact, err := io.ReadAll(produce(t, "set -e; "+recipe))
		if err := cmp.Or(err, convertToRaw(t), askQEMU()); err != nil {
			t.Fatalf("%s: %v", recipe, err)
		}
		groups := metadataWords(t, intact)
		for number := i; number < *changes; number += len(qcow2Recipes) {
			stored, change := damage(rand.New(rand.NewPCG(seed, uint64(number))), intact, groups)
			check(t, errors.Join(os.Remove("out"), os.WriteFile("out", stored, 0o600)))
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			began := time.Now()
			err := convertToRaw(t)
			slowest = max(slowest, time.Since(began))
			runtime.ReadMemStats(&after)
			allocated := after.TotalAlloc - before.TotalAlloc
			largest = max(largest, allocated)
			if failure, ok := errors.AsType[*refusal.Failure](err); ok && failure.Next != "" {
				refused++
				err = nil
			} else if err == nil {
				err = askQEMU()
			}
			if err != nil || allocated > importBytesMax {
				t.Errorf("%s\nwith %s: %d bytes allocated, %v", recipe, change, allocated, err)
			}
		}
	}
	t.Logf("%d of %d refused; at most %v and %d KiB", refused, *changes, slowest, largest>>10)
}

// A crash of QEMU often leaves clusters that are allocated but unused.
func TestLeakedClustersAreNoDamage(t *testing.T) {
	disk := newDisk(t)
	stored, err := io.ReadAll(produce(t, fromRaw))
	check(t, err)
	const clusterBytes = 64 << 10
	refcountTable := binary.BigEndian.Uint64(stored[48:])
	refcounts := stored[binary.BigEndian.Uint64(stored[refcountTable:]):]
	binary.BigEndian.PutUint16(refcounts[2*len(stored)/clusterBytes:], 1)
	stored = append(stored, make([]byte, clusterBytes)...)
	if got, err := readAll(bytes.NewReader(stored), Options{}); err != nil || !bytes.Equal(got, disk) {
		t.Error("the copy differs:", err)
	}
}

func TestLazyRefcountsOfAKilledWriterAreNoDamage(t *testing.T) {
	newDisk(t)
	const killed = "; qemu-io -t writethrough -c 'write 9k 3k' -c 'write 4M 300k' -c 'sigraise 9' out" +
		"; qemu-img convert -O raw out theirs"
	const lazy = fromRaw + "-o lazy_refcounts=on"
	const grow = "; qemu-img resize out 8M"
	for _, recipe := range []string{lazy, lazy + ",cluster_size=512", lazy + " -c", lazy + snapshot} {
		stored, errStored := io.ReadAll(produce(t, recipe+grow+killed))
		disk, errDisk := os.ReadFile("theirs")
		check(t, errors.Join(errStored, errDisk))
		if exec.Command("qemu-img", "check", "out").Run() == nil {
			t.Fatal("the refcounts are not stale:", recipe)
		}
		if got, err := readAll(bytes.NewReader(stored), Options{}); err != nil || !bytes.Equal(got, disk) {
			t.Errorf("%s: the copy differs: %v", recipe, err)
		}
		clusterBytes := uint64(1) << binary.BigEndian.Uint32(stored[20:])
		l1 := binary.BigEndian.Uint64(stored[40:])
		l2 := uint64(binary.BigEndian.Uint32(stored[l1+4:]))
		written := stored[l2+9<<10/clusterBytes*8:]
		copy(written[8:16], written[:8])
		if _, err := readAll(bytes.NewReader(stored), Options{}); err == nil {
			t.Error("two clusters of the disk may share their data:", recipe)
		}
	}
}
