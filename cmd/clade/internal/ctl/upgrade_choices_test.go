package ctl

import (
	"errors"
	"reflect"
	"testing"

	"clade/cluster/api"
	"clade/cluster/core/events"
	"clade/cluster/core/report"
	"clade/membership"
	"clade/raid"
)

func TestAnUpgradeFindsTheLastChoicesThatSucceeded(t *testing.T) {
	var log []api.Event
	run := func(c membership.Command, volume uint64, err error) {
		e := events.Command(1, c.Text(&membership.State{}), "root", "n1", err)
		e.VolumeID = volume
		log = append(log, e)
	}
	s := &report.Status{DefaultAccess: report.AccessOpen, Volumes: []report.VolumeStatus{{ID: 1}, {ID: 2}, {ID: 3}}}
	expect := func(want membership.Choices) {
		t.Helper()
		if got := choicesIn(log, s); !reflect.DeepEqual(got, want) {
			t.Errorf("the choices are %+v, want %+v", got, want)
		}
	}
	run(&membership.SetDefaultAccess{}, 0, errors.New("no quorum"))
	run(&membership.SetStrict{Vol: 2}, 2, nil)
	run(&membership.SetStrict{Vol: 2, On: true}, 2, nil)
	run(&membership.SetStrict{Vol: 9}, 9, nil) // deleted since
	expect(membership.Choices{})
	run(&membership.SetDefaultAccess{}, 0, nil)
	run(&membership.SetDefaultStrict{}, 0, nil)
	run(&membership.SetStrict{Vol: 3}, 3, nil)
	expect(membership.Choices{Open: true, NotStrict: true, NotStrictVolumes: []raid.VolumeID{3}})
}
