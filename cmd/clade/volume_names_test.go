//go:build linux

package main

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/admin/service"
	"clade/cluster/api"
	"clade/cmd/clade/internal/ctl"
	"clade/membership"
	"clade/membership/statetest"
)

func TestEachInterfaceKeepsTheMeaningOfAVolumesName(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	n := newOneNode(t)
	s := sites{n.script}
	running("n1", addNAS)(s)
	c, err := ctl.Connect(n.work+"/n1", nil, "")
	s.check(err)
	// These get e7.1 to e7.6. Only early releases accepted such names, so the checks are bypassed.
	for i, name := range []string{"db", "3", "e7.1", "E7.2", "e7.9", "02"} {
		create := statetest.Create(membership.Slot(i+1), 1, 0, 1)
		create.Name = name
		proposal, err := service.Proposal(create)
		s.check(err)
		s.check(c.Do(ctx, http.MethodPost, lowlevel.PathRequest, proposal, nil))
	}
	db, err := c.Volume(ctx, "db")
	s.check(err)

	const none, ambiguous = "(none)", "(ambiguous)"
	failure := func(text string) string {
		switch {
		case strings.Contains(text, "no volume"):
			return none
		case strings.Contains(text, "name of another"), strings.Contains(text, "several volumes"):
			return ambiguous
		}
		return text
	}
	command := func(word string) string {
		out, said, code := n.pipe(nil, "volume show --json "+word)
		if code != 0 {
			return failure(said)
		}
		var v struct{ Name string }
		s.check(json.Unmarshal(out, &v))
		return v.Name
	}
	volumeRoute := func(word string) string {
		v, err := c.Volume(ctx, word)
		if err != nil {
			return failure(err.Error())
		}
		return v.Name
	}
	backupRoute := func(word string) string {
		x := api.BackupSchedule{Repository: "nas", Volume: word, Keep: api.BackupKeep{Daily: 1}}
		if _, err := c.Backups().SetSchedule(ctx, x, api.ActionOptions{}); err != nil {
			return failure(err.Error())
		}
		schedules, err := c.Backups().Schedules(ctx)
		s.check(err)
		x.Keep = api.BackupKeep{}
		_, err = c.Backups().SetSchedule(ctx, x, api.ActionOptions{})
		s.check(err)
		return schedules[0].Volume
	}
	for word, want := range map[string][3]string{
		"db":                  {"db", "db", "db"},
		"e7.2":                {"3", "3", "3"},
		"E7.1":                {"db", "db", "db"},
		"e07.01":              {"db", none, "db"},
		"/dev/etherd/e7.1":    {"db", none, "db"},
		"7.1":                 {none, none, "db"},
		"1":                   {"db", none, "db"},
		"01":                  {none, none, "db"},
		api.VolumeByID(db.ID): {none, "db", "db"},
		db.Serial:             {none, none, "db"},
		"e8.1":                {none, none, none},
		"id:x":                {none, none, none},

		// The names of early releases.
		"3":    {ambiguous, "3", ambiguous},
		"02":   {"02", "02", ambiguous},
		"e7.1": {"db", "db", "db"},
		"E7.2": {"E7.2", "E7.2", "E7.2"},
		"e7.9": {none, none, "e7.9"},
	} {
		if got := [3]string{command(word), volumeRoute(word), backupRoute(word)}; got != want {
			t.Errorf("%q means %q to the commands, the volume routes and the backup routes, want %q", word, got, want)
		}
	}
}

func TestEventsOfAVolumeThatWasRenamedAndDeleted(t *testing.T) {
	t.Parallel()
	s := sites{newOneNode(t).script}
	running("n1", "volume create first --size 1MiB", "volume rename first last", "volume delete last --yes",
		"volume create other --size 1MiB")(s)
	s.await("n1", "events --kind volume_created", "other")
	if out := s.expect("n1", "events --kind volume_created --volume last", "first"); strings.Contains(out, "other") {
		t.Error(out)
	}
}
