package store

import (
	"bytes"
	"errors"
	"testing"

	"clade/raid/rule"
)

func TestAJobThatViolatesAnInvariantWritesNothing(t *testing.T) {
	data := make([]byte, 1<<20)
	dev := &sliceDevice{data}
	full := journal{dev: dev, vols: &volumes{}, size: pageBytes / 2, building: &group{}}
	small := applier{dev: dev, super: &super{regions: 1}}
	for name, begin := range map[string]func() *SyncJob{
		"a full journal":          full.beginGroup,
		"a chunk beyond the disk": func() *SyncJob { return small.start(&applying{puts: []put{{chunk: 1}}}) },
	} {
		var err error
		rule.WithoutAssertions(func() { err = begin().Run() })
		var violation *rule.Violation
		if !errors.As(err, &violation) || !bytes.Equal(data, make([]byte, len(data))) {
			t.Errorf("%s: the job has written, or ends with %v", name, err)
		}
	}
}
