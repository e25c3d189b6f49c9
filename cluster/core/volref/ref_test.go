package volref

import (
	"iter"
	"slices"
	"strings"
	"testing"

	"clade/membership"
	"clade/raid"
)

// shelf returns volumes whose names look like other forms. The volume at e7.N has the ID 10+N.
func shelf() iter.Seq2[*membership.Volume, Volume] {
	s := &membership.State{Shelf: 7}
	for slot, name := range []string{"logs", "db", "E7.1", "e7.9", "1", "e7.0"} {
		data := &raid.Volume{ID: raid.VolumeID(10 + slot)}
		s.Volumes = append(s.Volumes, &membership.Volume{Name: name, Slot: membership.Slot(slot), Data: data})
	}
	s.Volumes[0].Identity.Serial = "db"
	s.Volumes[1].Identity.Serial = "CL01"
	return InState(s)
}

func names(volumes []*membership.Volume) string {
	var out []string
	for _, v := range volumes {
		out = append(out, v.Name)
	}
	return strings.Join(out, " ")
}

func TestWhichVolumeAWordMeans(t *testing.T) {
	for name, c := range map[string]struct {
		word  string
		forms Forms
		want  string // the names of the volumes
	}{
		"a name":                                {"logs", Commands, "logs"},
		"an unknown word":                       {"mail", AllForms, ""},
		"an empty word":                         {"", Commands, ""},
		"an address":                            {"e7.1", VolumeRoutes, "db"},
		"an address in capitals":                {"E7.0", VolumeRoutes, "logs"},
		"an ID":                                 {"id:11", VolumeRoutes, "db"},
		"commands take no ID":                   {"id:11", Commands, ""},
		"a device":                              {"/dev/etherd/e7.1", Commands, "db"},
		"routes take no device":                 {"/dev/etherd/e7.1", VolumeRoutes, ""},
		"a slot":                                {"2", Commands, "E7.1"},
		"a slot and a name are ambiguous":       {"1", Commands, "db 1"},
		"a serial number":                       {"CL01", AllForms, "db"},
		"a name wins over a serial number":      {"db", AllForms, "db"},
		"a name with E wins over an address":    {"E7.1", Commands, "E7.1"},
		"an address wins over a name":           {"e7.0", AllForms, "logs"},
		"a repeated deletion hits no namesake":  {"e7.9", Commands, ""},
		"filters find that namesake":            {"e7.9", AllForms, "e7.9"},
		"filters take an address without the e": {"7.1", AllForms, "db"},
		"commands need the e":                   {"7.1", Commands, ""},
		"filters take a padded slot":            {"02", AllForms, "E7.1"},
		"commands take no padded slot":          {"02", Commands, ""},
	} {
		t.Run(name, func(t *testing.T) {
			if got := names(Find(Parse(c.word, c.forms), shelf())); got != c.want {
				t.Errorf("%q means %q, want %q", c.word, got, c.want)
			}
		})
	}
}

func TestCandidatesFitAnyReadingOfAnyWord(t *testing.T) {
	if got := names(Candidates([]string{"e7.0", "CL01", "mail"}, shelf())); got != "logs db e7.0" {
		t.Errorf("the candidates are %q", got)
	}
}

func TestAListingMayEndEarly(t *testing.T) {
	var seen []string
	for _, v := range shelf() {
		seen = append(seen, v.Address.String())
		if v.Name == "db" {
			break
		}
	}
	if !slices.Equal(seen, []string{"e7.0", "e7.1"}) {
		t.Errorf("listed %q", seen)
	}
}
