package main

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
)

const streamRequestBytes = 1 << 20

// stream stops only after it has verified a whole pass. Each sector holds its offset and its pass.
func (l *load) stream(f *os.File) {
	defer f.Close() //nolint:errcheck // O_DIRECT: nothing waits to be written
	want := aligned(streamRequestBytes)
	got := aligned(streamRequestBytes)
	copy(want, file{seed: l.job.Seed, size: len(want)}.contents())
	write := func(offset int64) error {
		_, err := f.WriteAt(want, offset)
		return err
	}
	verify := func(offset int64) error {
		_, err := f.ReadAt(got, offset)
		if err == nil && !bytes.Equal(got, want) {
			return fmt.Errorf("wrong data in the MiB at offset %d", offset)
		}
		return err
	}
	for pass := uint64(1); !l.stopped(); pass++ {
		for _, op := range []func(int64) error{write, verify} {
			for offset := int64(0); offset < l.job.Bytes; offset += streamRequestBytes {
				for at := 0; at < len(want); at += 512 {
					binary.LittleEndian.PutUint64(want[at:], pass<<40|uint64(offset+int64(at)))
				}
				l.timed(streamRequestBytes, func() error { return op(offset) })
			}
		}
	}
}
