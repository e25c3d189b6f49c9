package membership

import (
	"encoding/binary"
	"hash/crc32"
	"slices"
	"testing"
)

func TestADamagedMetadataBackupIsRefused(t *testing.T) {
	s := recoverState(t, 1)
	encoded := func(c Backup) []byte {
		b, err := c.Encode()
		expectError(t, "encoding", err, nil)
		return b
	}
	good := encoded(Backup{State: s, Index: s.Applied})
	damaged := func(at int, value byte) []byte {
		b := slices.Clone(good)
		b[at] = value
		return b
	}
	resealed := func(b []byte) []byte {
		binary.BigEndian.PutUint32(b[4:], crc32.Checksum(b[8:], castagnoli))
		return b
	}
	for name, c := range map[string]struct {
		data []byte
		want error
	}{
		"intact":              {good, nil},
		"six bytes":           {good[:6], ErrBackup},
		"other data":          {damaged(0, 0), ErrBackup},
		"a wrong checksum":    {damaged(4, ^good[4]), ErrBackup},
		"a header beyond it":  {resealed(damaged(8, 1)), ErrBackup},
		"a malformed header":  {resealed(damaged(backupFixedBytes, '!')), ErrBackup},
		"a truncated state":   {resealed(slices.Clone(good[:len(good)-20])), ErrBackup},
		"ahead of its index":  {encoded(Backup{State: s, Index: s.Applied - 1}), ErrBackup},
		"without a cluster":   {encoded(Backup{State: &State{}}), ErrBackup},
		"an impossible state": {encoded(Backup{State: &State{TimeMs: -1}}), ErrSnapshot},
	} {
		_, err := DecodeBackup(c.data)
		expectError(t, name, err, c.want)
	}
}

func TestWhichMetadataBackupReplacesTheOneOnADisk(t *testing.T) {
	s := recoverState(t, 1)
	old, newer := &Backup{State: s, Index: 20}, &Backup{State: s, Index: 21}
	recovered := &Backup{State: mustRecover(t, s, founding(2, nil)), Index: 5}
	for name, c := range map[string]struct {
		backup, stored *Backup
		replaces       bool
	}{
		"the first":         {old, nil, true},
		"a newer one":       {newer, old, true},
		"an older one":      {old, newer, false},
		"after a recovery":  {recovered, newer, true},
		"from before that":  {newer, recovered, false},
		"another cluster's": {&Backup{State: recoverState(t, 3)}, nil, false},
	} {
		expect(t, name, c.backup.Supersedes(UUID{1}, c.stored), c.replaces)
	}
}
