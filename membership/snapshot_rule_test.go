package membership

import (
	"fmt"
	"testing"

	"clade/raid"
)

func TestSnapshotRulesCombineWithOwnSchedules(t *testing.T) {
	type keep = SetSchedule
	daily, deleting := keep{Daily: 7, Timezone: "Asia/Tokyo"}, keep{Hourly: 2, Delete: true}
	for name, c := range map[string]struct {
		rules     map[string]keep
		own, want keep
	}{
		"another label":      {map[string]keep{"tier=web": daily, "site": daily}, keep{}, keep{}},
		"a label":            {map[string]keep{"tier=db": daily}, keep{}, daily},
		"a key":              {map[string]keep{"tier": deleting}, keep{}, deleting},
		"the highest counts": {map[string]keep{"": daily}, keep{Daily: 1, Monthly: 2}, keep{Daily: 7, Monthly: 2}},
		"the label's zone":   {map[string]keep{"": {Daily: 1}, "tier": daily}, keep{}, daily},
		"one rule waits":     {map[string]keep{"": {Daily: 1}, "tier": deleting}, keep{}, keep{Hourly: 2, Daily: 1}},
		"the volume waits":   {map[string]keep{"": deleting}, keep{Daily: 1}, keep{Hourly: 2, Daily: 1}},
		"the volume deletes": {map[string]keep{"": {Daily: 1}}, keep{Delete: true}, keep{Daily: 1, Delete: true}},
	} {
		s, v := &State{FeatureLevel: MaxFeatureLevel}, &Volume{Data: &raid.Volume{ID: 1}, Labels: Labels{"tier": "db"}}
		for label, schedule := range c.rules {
			(&SnapshotRule{Label: label, Schedule: schedule}).apply(s, Header{})
		}
		if got := s.VolumeSchedule(v, c.own); got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

func TestTheLimitsOfSnapshotRules(t *testing.T) {
	s := &State{FeatureLevel: MaxFeatureLevel}
	set := func(label string, monthly uint16) error {
		return (&SnapshotRule{Label: label, Schedule: SetSchedule{Monthly: monthly}}).apply(s, Header{}).Err
	}
	if set("", MaxMonthly+1) == nil || set("=x", 1) == nil {
		t.Error("too many months, or a label without a key, are accepted")
	}
	for i := range MaxSnapshotRules {
		if err := set(fmt.Sprint("k", i), MaxMonthly); err != nil {
			t.Fatal(err)
		}
	}
	if set("", 1) == nil || set("k0", 1) != nil || set("k0", 0) != nil || set("", 1) != nil {
		t.Error("at the limit, only a further rule may be refused")
	}
}
