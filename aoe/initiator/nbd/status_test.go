package nbd

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"clade/aoe"
	"clade/aoe/initiator"
	"clade/integration/need"
)

func metaQuery(queries ...string) []byte {
	data := binary.BigEndian.AppendUint32(make([]byte, 4), uint32(len(queries)))
	for _, q := range queries {
		data = append(binary.BigEndian.AppendUint32(data, uint32(len(q))), q...)
	}
	return data
}

// status returns lengths and states in turn.
func (c *client) status(flags uint16, at, length int) (out []uint32) {
	c.t.Helper()
	c.send(flags, cmdBlockStatus, 1, at, length, nil)
	head := c.get(20)
	body := c.get(int(binary.BigEndian.Uint32(head[16:])))
	if binary.BigEndian.Uint16(head[6:]) != chunkStatus {
		c.t.Fatalf("reply %x %q", head, body)
	}
	for word := range slices.Chunk(body[4:], 4) {
		out = append(out, binary.BigEndian.Uint32(word))
	}
	return out
}

func TestBlockStatus(t *testing.T) {
	t.Parallel()
	for _, thin := range []bool{true, false} {
		b := newBenchOf(t, aoe.Features{Thin: thin}, nil, 0)
		if code, _ := b.open(true).do(cmdBlockStatus, 0, sector, nil); errno(code) != errInvalid {
			t.Errorf("without a context: error %d", code)
		}
		c := b.dial()
		c.structured = true
		c.option(optStructured, nil)
		if kinds, _ := c.option(optSetMeta, metaQuery("a:b")[:9]); kinds[0] != repInvalid {
			t.Errorf("a truncated option: %x", kinds)
		}
		if kinds, _ := c.option(optSetMeta, metaQuery("a:b", allocationContext)); len(kinds) != 2 {
			t.Fatalf("SET_META_CONTEXT: %x", kinds)
		}
		c.option(optGo, infoOf("e7.1"))
		c.do(cmdWrite, 8192, 4096, bytes.Repeat([]byte{1}, 4096))
		for _, tc := range []struct {
			flags      uint16
			at, length int
			want       []uint32
		}{
			{0, 0, volumeBytes, []uint32{8192, 3, 4096, 0, volumeBytes - 12288, 3}},
			{cmdFlagOne, 0, volumeBytes, []uint32{8192, 3}},
			{0, 8200, 5000, []uint32{4088, 0, 912, 3}},
			{0, 7, 100, []uint32{100, 3}},
		} {
			if !thin {
				tc.want = []uint32{uint32(tc.length), 0}
			}
			if got := c.status(tc.flags, tc.at, tc.length); !slices.Equal(got, tc.want) {
				t.Errorf("thin=%t, %+v: got %v", thin, tc, got)
			}
		}
	}
}

func TestNbdinfoShowsTheHoles(t *testing.T) {
	t.Parallel()
	nbdinfo := need.Program(t, "nbdinfo", "libnbd-bin")
	b := newBenchOf(t, aoe.Features{Thin: true}, nil, 0)
	b.open(false).do(cmdWrite, 8192, 4096, bytes.Repeat([]byte{1}, 4096))
	out, err := exec.Command(nbdinfo, "--map", "nbd+unix:///e7.1?socket="+b.socket).CombinedOutput()
	want := fmt.Sprintf("0 8192 3 hole,zero 8192 4096 0 data 12288 %d 3 hole,zero", volumeBytes-12288)
	if err != nil || strings.Join(strings.Fields(string(out)), " ") != want {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestNoHoleAsksTheVolumeToAllocate(t *testing.T) {
	t.Parallel()
	b := newBenchOf(t, aoe.Features{Thin: true}, nil, 0)
	c := b.open(false)
	for flags, want := range map[uint16]int64{0: 0, cmdFlagNoHole: 8} {
		b.allocated.Store(0)
		c.send(flags, cmdWriteZeroes, 1, 4096, 4096, nil)
		if _, code, _ := c.answer(0); code != 0 || b.allocated.Load() < want || (want == 0 && b.allocated.Load() != 0) {
			t.Errorf("flags %d: error %d, %d sectors allocated", flags, code, b.allocated.Load())
		}
	}
}

func TestAClientThatLeavesIsNoReplyFromTheVolume(t *testing.T) {
	t.Parallel()
	b := newBench(t, 0)
	var lines []string
	s := &Server{Log: func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }}
	var o outage
	b.silent.Store(true)
	s.report(t.Context(), b.export, &o, 2*silentAfter)
	s.report(t.Context(), b.export, &o, 0) // the waiting request was abandoned
	if len(lines) != 1 {
		t.Fatalf("while the volume is silent: %q", lines)
	}
	b.silent.Store(false)
	for !o.since.IsZero() {
		s.report(t.Context(), b.export, &o, 0)
	}
	if len(lines) != 2 || !strings.Contains(lines[1], "answers again") {
		t.Errorf("after the volume has returned: %q", lines)
	}
}

// QEMU pauses a guest on ENOSPC, and passes other errors on to it.
func TestAFullClusterIsENOSPC(t *testing.T) {
	for register, want := range map[uint8]struct {
		code errno
		text string
	}{
		aoe.ErrRegNoSpace:    {errNoSpace, "no space left"},
		aoe.ErrRegIncomplete: {errIO, "unfinished copy"},
		aoe.ErrRegAbort:      {errIO, "aborted"},
	} {
		code, why := errorOf(fmt.Errorf("write: %w", &initiator.ATAError{Write: true, Err: register}))
		if code != want.code || !strings.Contains(why, want.text) {
			t.Errorf("ATA error %#x: %d, %s", register, code, why)
		}
	}
}
