package store

import (
	"slices"
	"testing"

	"clade/raid"
)

func TestWhichRecordsAreParkedAgain(t *testing.T) {
	for name, c := range map[string]struct {
		touched raid.Seq
		want    []parking
	}{
		"all beyond the limit":  {0, []parking{released, released, parked, parked, parked, parked}},
		"a job has written one": {4, []parking{released, released, released, released, parked, parked}},
	} {
		v, budget := newVolume(1), replayBudget{}
		for seq := raid.Seq(1); seq <= 6; seq++ {
			v.log = append(v.log, &record{Record: &raid.Record{Seq: seq, Blocks: make([]raid.Block, 1)},
				touched: seq == c.touched})
		}
		v.durable, v.logged = 6, 6
		v.log[4].parking, v.log[5].parking = releasing, parked
		budget.releasing = v.log[4:5]
		credit := v.creditPoint()
		v.parkExcess(2 * raid.BlockBytes)
		budget.releaseEnded()
		var got []parking
		for _, r := range v.log {
			got = append(got, r.parking)
		}
		if !slices.Equal(got, c.want) || v.creditPoint() != credit {
			t.Errorf("%s: %v; credit up to %d, before %d", name, got, v.creditPoint(), credit)
		}
	}
}
