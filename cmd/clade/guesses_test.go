//go:build linux

package main

import "testing"

func TestCommandsWorkAsUsersGuessThem(t *testing.T) {
	t.Parallel()
	s := threeDisks(t)
	s.expect("n1", "node drain n1", "serves no volume")
	s.expect("n1", "node drain n1 --undo", "can serve volumes again")
	s.expect("n1", "config show", "scrub = '14d'", "spare = '30m'")
	s.expect("n1", "config show --json", `"scrub": "14d"`)
	running("n1", "volume create db --size 1MiB", "volume create logs --size 1MiB", "group create vm db logs",
		"host add web --mac 02:00:00:00:00:01")(s)
	s.expect("n1", "volume handoff db n9", `no node "n9"`, "[exit 4]")

	s.expect("n1", "volume attach db,typo web", "[exit 6]")
	s.expect("n1", "volume show db", "not attached to any host")
	s.expect("n1", "volume attach db,logs web", "(db) is attached to web", "(logs) is attached to web")
	s.expect("n1", "host show web", "e7.1", "e7.2")
	s.expect("n1", "host show nobody", "clade host list", "[exit 6]")

	s.expect("n1", "volume migrate db logs --class any", "(db) has the class any", "(logs) has the class any")
	s.expect("n1", "volume migrate , --class any", "[exit 2]")

	s.expect("n1", "snapshot create --group vm first")
	s.expect("n1", "snapshot ls --group=vm", "first")
	s.expect("n1", "snapshot schedule --hourly 3 --group vm")
	s.expect("n1", "snapshot rollback --group vm@first --dry-run", "dry run")
	s.expect("n1", "snapshot delete -y first --group vm")
	s.expect("n1", "group rollback vm@first --dry-run", "[exit 6]")
}
