package nbd

import (
	"bytes"
	"testing"
	"time"
)

// sendReads sends reads of one sector each in a single write. A read's cookie is its sector.
func (c *client) sendReads(n int) {
	var all []any
	for i := range uint64(n) {
		all = append(all, uint32(magicRequest), uint16(0), uint16(cmdRead), i, i*sector, uint32(sector))
	}
	c.put(all...)
}

func TestReadsThatArriveTogetherGetTheirOwnData(t *testing.T) {
	t.Parallel()
	const reads = batchReadsMax + 9
	for _, structured := range []bool{false, true} {
		c, image := newBench(t, 0).open(structured), []byte{}
		for i := range reads {
			image = append(image, bytes.Repeat([]byte{byte(i + 1)}, sector)...)
		}
		c.do(cmdWrite, 0, len(image), image)
		c.sendReads(reads)
		answered := map[uint64]bool{}
		for range reads {
			i, code, data := c.answer(sector)
			if code != 0 || answered[i] || !bytes.Equal(data, image[i*sector:][:sector]) {
				t.Fatalf("read %d: error %d, data %.4v", i, code, data)
			}
			answered[i] = true
		}
	}
}

func TestEachReadOfABatchTimesOut(t *testing.T) {
	t.Parallel()
	b := newBench(t, time.Second)
	c := b.open(true)
	b.silent.Store(true)
	c.sendReads(3)
	for range 3 {
		if i, code, _ := c.answer(sector); code != uint32(errIO) {
			t.Errorf("read %d: error %d", i, code)
		}
	}
}

func TestAnAbandonedBatchHoldsUpNoWrite(t *testing.T) {
	t.Parallel()
	b := newBench(t, 0)
	old, c := b.open(false), b.open(false)
	b.silent.Store(true)
	old.sendReads(3)
	must(t, old.Close())
	b.silent.Store(false)
	if code, _ := c.do(cmdWrite, 0, 3*sector, make([]byte, 3*sector)); code != 0 {
		t.Errorf("the write: error %d", code)
	}
}

// The answers exceed the socket's buffer, so some are sent in parts and by other goroutines.
func TestAClientThatStopsReadingHoldsUpNoOther(t *testing.T) {
	t.Parallel()
	const reads, size = 200, batchReadBytesMax
	b := newBench(t, 0)
	slow, other := b.open(true), b.open(true)
	image := bytes.Repeat([]byte("0123456789abcdef"), size/16)
	other.do(cmdWrite, 0, size, image)
	for i := range uint64(reads) {
		slow.put(uint32(magicRequest), uint16(0), uint16(cmdRead), i, uint64(0), uint32(size))
	}
	for range reads {
		if code, data := other.do(cmdRead, 0, size, nil); code != 0 || !bytes.Equal(data, image) {
			t.Fatalf("the other client's read: error %d, data %.4v", code, data)
		}
	}
	answered := map[uint64]bool{}
	for range reads {
		i, code, data := slow.answer(size)
		if code != 0 || answered[i] || !bytes.Equal(data, image) {
			t.Fatalf("read %d: error %d, data %.4v", i, code, data)
		}
		answered[i] = true
	}
}
