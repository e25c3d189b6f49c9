package membership

import (
	"fmt"
	"strings"
	"testing"
)

func TestEndingADrainKeepsNarrowerOnes(t *testing.T) {
	commands := map[string]SetDraining{
		"n1": {Node: 1}, "n2": {Node: 2}, "machine": {Node: 1, Machine: true}, "rack": {Node: 1, Rack: true},
	}
	const level = int(capDrainScopes)
	for _, c := range []struct {
		level          int
		steps, drained string
	}{
		{level, "+n1 +rack -rack", "1"},
		{level, "+n1 +rack +rack -rack -rack", "1"},
		{level, "+rack +n2 -rack", "2"},
		{level, "+machine +rack -rack", "1"},
		{level, "+n1 +machine -machine", "1"},
		{level, "+n1 +n2 +rack -rack", "12"},
		{level, "+n1 +n2 -rack", ""},
		{level, "+n1 +rack -n1", "2"},
		{level, "+n1 -n1 +rack -rack", ""},
		{level - 1, "+n1 +rack -rack", ""},
	} {
		s := &State{FeatureLevel: c.level, Nodes: []Node{{ID: 1, Rack: "a"}, {ID: 2, Rack: "a"}, {ID: 3, Rack: "b"}}}
		for step := range strings.FieldsSeq(c.steps) {
			command := commands[step[1:]]
			command.On = step[0] == '+'
			if r := command.apply(s, Header{}); r.Err != nil {
				t.Fatal(r.Err)
			}
		}
		drained := ""
		for _, n := range s.Nodes {
			if n.Draining {
				drained += fmt.Sprint(n.ID)
			}
		}
		if drained != c.drained {
			t.Errorf("level %d, %s: nodes %q are drained, want %q", c.level, c.steps, drained, c.drained)
		}
	}
}
