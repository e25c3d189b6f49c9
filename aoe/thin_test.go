package aoe

import (
	"bytes"
	"testing"
)

func TestFeatures(t *testing.T) {
	self, h := MAC{2, 0, 0, 0, 0, 1}, Header{Dst: MAC{2, 0, 0, 0, 0, 1}, Src: MAC{2, 0, 0, 0, 0, 2}, Shelf: 7, Slot: 1}
	ata := func(command, sectors uint8, lba uint64) []byte {
		return AppendATARequest(nil, h, ATA{Command: command, Sectors: sectors, LBA: lba})
	}
	thin, readOnly := Features{Thin: true}, Features{ReadOnly: true}
	for what, c := range map[string]struct {
		Features
		reserved bool
		frame    []byte
		want     ActionKind // ActionReply: an error
	}{
		"zeros":                       {thin, false, ata(ATAZeroExt, 255, 745), ActionWrite},
		"zeros beyond the end":        {thin, false, ata(ATAZeroExt, 255, 746), ActionReply},
		"no zeros":                    {thin, false, ata(ATAZeroExt, 0, 0), ActionReply},
		"zeros against a reservation": {thin, true, ata(ATAZeroExt, 8, 0), ActionReply},
		"zeros on a plain volume":     {Features{}, false, ata(ATAZeroExt, 8, 0), ActionReply},
		"a search":                    {thin, false, ata(ATAFindData, 1, 999), ActionFind},
		"a search beyond the end":     {thin, false, ata(ATAFindData, 1, 1000), ActionReply},
		"a read of a snapshot":        {readOnly, false, ata(ATAReadExt, 1, 0), ActionRead},
		"a write to a snapshot":       {readOnly, false, append(ata(ATAWriteExt, 1, 0), make([]byte, SectorBytes)...), ActionReply},
		"a reservation of a snapshot": {readOnly, false, AppendReserveRequest(nil, h, ReserveSet, []MAC{self}), ActionReply},
	} {
		target := Target{Identity: Identity{Shelf: 7, Slot: 1, Sectors: 1000, SectorCount: 2, Features: c.Features}}
		if c.reserved {
			target.Control.Reserved = []MAC{self}
		}
		var r Request
		if err := ParseRequest(c.frame, &r); err != nil {
			t.Fatal(err)
		}
		act := target.Handle(&r, self, nil)
		if act.Kind != c.want ||
			(act.Kind == ActionReply && act.Reply[15] == ErrorNone && act.Reply[27] != StatusError) {
			t.Errorf("%s: action %d, answer %x", what, act.Kind, act.Reply)
		}
		if lba, n := WrittenBy((*ATAHeader)(c.frame)); act.Kind == ActionWrite && (lba != act.LBA || !bytes.Equal(act.Data, make([]byte, n*SectorBytes))) {
			t.Errorf("%s: %d bytes at %d, by its header %d sectors at %d", what, len(act.Data), act.LBA, n, lba)
		}
		if got := ParseFeatures(target.Identity.AppendIdentify(nil)); got != c.Features {
			t.Errorf("%s: IDENTIFY says %+v", what, got)
		}
	}
}

func TestFindIfBlank(t *testing.T) {
	self := MAC{2, 0, 0, 0, 0, 1}
	h := Header{Dst: self, Src: MAC{2, 0, 0, 0, 0, 2}, Shelf: 7, Slot: 1}
	for _, c := range []struct {
		command, feature uint8
		blank, answered  bool
	}{
		{ATAFindData, FindIfBlank, true, true},
		{ATAFindData, FindIfBlank, false, false},
		{ATAFindData, 0, true, false},
		{ATAZeroExt, FindIfBlank, true, false},
	} {
		target := Target{Identity: Identity{Shelf: 7, Slot: 1, Sectors: 1000}, Blank: func() bool { return c.blank }}
		var r Request
		frame := AppendATARequest(nil, h, ATA{Command: c.command, Feature: c.feature, Sectors: 1})
		if err := ParseRequest(frame, &r); err != nil {
			t.Fatal(err)
		}
		act := target.Handle(&r, self, nil)
		a, _ := ParseATA(act.Reply)
		d, _ := ParseDataRange(act.Reply[ATAHeaderBytes:], 0)
		if act.Kind != ActionReply || (a.Command == StatusReady) != c.answered ||
			(c.answered && d != (DataRange{1000, 1000})) {
			t.Errorf("%+v: status %#x, range %v", c, a.Command, d)
		}
	}
}
