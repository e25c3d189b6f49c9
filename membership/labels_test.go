package membership

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"clade/raid"
)

func TestLabels(t *testing.T) {
	s := &State{FeatureLevel: MaxFeatureLevel,
		Volumes: []*Volume{{Data: &raid.Volume{ID: 1}, Labels: Labels{"a": "1", "b": "2"}}}}
	before := s.Volume(1)
	set := func(l Labels) error { return (&SetLabels{Vol: 1, Labels: l}).apply(s, Header{}).Err }
	if err := set(Labels{"a": "", "c": "Süd"}); err != nil || s.Volume(1).Labels.String() != `b="2" c="Süd"` {
		t.Fatalf("%v: %v", s.Volume(1).Labels, err)
	}
	if before.Labels.String() != `a="1" b="2"` {
		t.Errorf("an earlier state was modified: %v", before.Labels)
	}
	many := Labels{}
	for i := range MaxLabels {
		many[fmt.Sprint("k", i)] = "v"
	}
	for _, bad := range []Labels{many, {"a b": "1"}, {"a": "\x1b[2J"}, {"a": "\xff"}, {"a": strings.Repeat("x", 254)}} {
		if err := set(bad); !errors.Is(err, ErrInvalid) || len(s.Volume(1).Labels) != 2 {
			t.Errorf("%v: %v", bad, err)
		}
	}
	s.FeatureLevel = 9
	for _, c := range []Body{&SetLabels{Vol: 1}, &Barrier{}} {
		if err := FitsLevel(c, s.FeatureLevel); !errors.Is(err, ErrFeature) {
			t.Errorf("%s at level 9: %v", c.CommandType(), err)
		}
	}
}
