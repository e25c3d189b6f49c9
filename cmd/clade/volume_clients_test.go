package main

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"

	"clade/cluster/core/wire"
	"clade/cluster/refusal"
)

// The error names the host and the next command, and --force overrides it. A closed or unused
// volume is deleted normally.
func TestAVolumeInUseIsNotDeleted(t *testing.T) {
	clients, deleted, gone := "", 0, false
	address := fakeNode{
		status: func() []byte {
			if gone {
				return []byte(`{"leader": 1}`)
			}
			return []byte(`{"leader": 1,
				"volumes": [{"id": 3, "address": "e7.5", "name": "db", "slot": 5, "clients": [` + clients + `]}]}`)
		},
		execute: func(wire.AdminRequest) error {
			deleted, gone = deleted+1, true
			return nil
		},
	}.serve(t)
	run := func(args ...string) (string, error) {
		gone = false
		var out bytes.Buffer
		root := newRootCommand()
		root.SetOut(&out)
		root.SetErr(io.Discard)
		root.SetArgs(append(append([]string{"volume"}, args...), "--api", address))
		err := root.Execute()
		return out.String(), err
	}
	const closed = `{"mac": "02:00:00:00:00:01", "open": false, "io_age_ns": 60000000000, "paths": [0], "reads": 4}`
	const open = `{"mac": "02:00:00:00:00:02", "open": true, "io_age_ns": 4000000000, "paths": [0, 1], "writes": 7, "resends": 2}`
	const former = `{"mac": "02:00:00:00:00:03", "open": true, "former": true, "io_age_ns": 4000000000, "paths": []}`
	for _, harmless := range []string{"", closed, former} {
		clients = harmless
		if _, err := run("delete", "e7.5", "--yes"); err != nil {
			t.Errorf("with clients [%s]: %v", harmless, err)
		}
	}
	clients = closed + "," + open
	before := deleted
	_, err := run("delete", "e7.5", "--yes")
	var e *refusal.Failure
	if !errors.As(err, &e) || e.Code != refusal.Refused || !strings.Contains(err.Error(), "02:00:00:00:00:02 (last I/O 4s ago)") ||
		!strings.Contains(err.Error(), "umount /dev/etherd/e7.5") || !strings.Contains(err.Error(), "clade volume delete e7.5 --force") ||
		deleted != before {
		t.Errorf("in use: %v; deleted %d times", err, deleted-before)
	}
	clients = strings.Replace(open, "4000000000", "-1", 1) // all nodes were restarted since
	if _, err := run("delete", "e7.5", "--yes"); err == nil ||
		!strings.Contains(err.Error(), "02:00:00:00:00:02 (last I/O before the nodes restarted)") || deleted != before {
		t.Errorf("in use since before a restart: %v; deleted %d times", err, deleted-before)
	}
	const dead = `{"mac": "02:00:00:00:00:04", "open": true, "io_age_ns": 10800000000000, "heard_age_ns": 10800000000000, "paths": []}`
	clients = closed + "," + dead
	if _, err := run("delete", "e7.5", "--yes"); err == nil ||
		!strings.Contains(err.Error(), "02:00:00:00:00:04 (not heard for 3h)") ||
		!strings.Contains(err.Error(), "gone permanently: clade volume delete e7.5 --force") || deleted != before {
		t.Errorf("a dead host: %v; deleted %d times", err, deleted-before)
	}
	if out, err := run("clients", "e7.5"); err != nil || !strings.Contains(out, "open, not heard for 3h") {
		t.Errorf("%s%v", out, err)
	}
	clients = closed + "," + open
	if _, err := run("delete", "e7.5", "--yes", "--force"); err != nil || deleted != before+1 {
		t.Errorf("forced: %v", err)
	}
	out, err := run("clients", "e7.5")
	if err != nil || !strings.Contains(out, "02:00:00:00:00:02") || !strings.Contains(out, "0,1") || !strings.Contains(out, "4s ago") {
		t.Errorf("%s%v", out, err)
	}
}
