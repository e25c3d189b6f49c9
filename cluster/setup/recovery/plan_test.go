package recovery

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// Either incarnation of the cluster may have the newest data. The error lists the disks of both,
// and does not advise wiping any.
func TestAPossibleDrillIsLeftToTheOperator(t *testing.T) {
	t.Parallel()
	source := func(where string, ms int64) membership.Source {
		return membership.Source{Where: where,
			Copy: &membership.Backup{WallMs: ms, State: &membership.State{Name: "prod"}}}
	}
	recovered := []membership.Source{source("n1: /dev/sdb", 1_000_000), source("n2: /dev/sdc", 2_000_000)}
	former := []membership.Source{source("n3: /dev/sdd", 3_000_000)}
	var refused *refusal.Error
	if !errors.As(perhapsDrill(&membership.DrillError{Recovered: recovered, Former: former}), &refused) {
		t.Fatal("the error is not a refusal")
	}
	for _, want := range []string{
		"cluster prod", "Recovered: n1: /dev/sdb, n2: /dev/sdc (last written " + (&Source{WallMs: 2_000_000}).Written() + ")",
		"Original: n3: /dev/sdd (last written " + (&Source{WallMs: 3_000_000}).Written() + ")",
	} {
		if !strings.Contains(refused.What, want) {
			t.Errorf("%q is missing: %s", want, refused.What)
		}
	}
	if strings.Contains(refused.Error(), "wipe") || !strings.Contains(refused.Next, "Do not modify any disk") {
		t.Errorf("the advice puts data at risk: %s", refused.Next)
	}
}

func TestAParentsLossIsReportedForItsClones(t *testing.T) {
	t.Parallel()
	p := &Plan{state: &membership.State{}}
	origins := []*membership.Origin{nil, {Parent: 1}, {Parent: 2}, {Parent: 1, State: membership.Independent}}
	for i, origin := range origins {
		id, name := raid.VolumeID(i+1), fmt.Sprint("v", i+1)
		p.state.Volumes = append(p.state.Volumes,
			&membership.Volume{Data: &raid.Volume{ID: id}, Name: name, Origin: origin})
		v := Volume{ID: id, Name: name, Address: fmt.Sprint("e7.", id)}
		if origin == nil {
			v.Loss = membership.LossData
		}
		v.Says = v.says()
		p.Volumes = append(p.Volumes, v)
	}
	p.inheritLosses()
	if says := p.Volumes[0].Says; !strings.HasSuffix(says, "its clones: v2, v3") {
		t.Errorf("the parent: %s", says)
	}
	if lost, _ := p.Losses([]string{"v1"}); fmt.Sprint(lost) != "[v2 v3]" {
		t.Errorf("besides the parent, the operator must accept a loss of %v", lost)
	}
	for i, affected := range []bool{true, true, false} {
		v := p.Volumes[i+1]
		if (v.Parent == "e7.1") != affected || strings.Contains(v.Says, "nothing is lost") == affected {
			t.Errorf("%+v", v)
		}
	}
}
