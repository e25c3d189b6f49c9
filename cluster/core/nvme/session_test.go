package nvme

import "testing"

func TestWhichSessionsMayComeFromOneMachine(t *testing.T) {
	first := Session{HostID: [16]byte{1}, From: "192.0.2.1"}
	for name, c := range map[string]struct {
		other Session
		want  bool
	}{
		"a second port":               {Session{HostID: first.HostID, From: "192.0.2.2"}, true},
		"a reboot with a new host ID": {Session{HostID: [16]byte{2}, From: first.From}, true},
		"a clone":                     {Session{HostID: [16]byte{2}, From: "192.0.2.2"}, false},
	} {
		if got := first.SameMachine(c.other); got != c.want {
			t.Errorf("%s is the same machine: %v", name, got)
		}
	}
}
