package main

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"clade/cluster/local/config"
)

func TestTheManualEnablesHTTPS(t *testing.T) {
	t.Parallel()
	s := newScript(t)
	s.run(strings.Fields("init --dir $WORK --cluster lab --shelf 7 --node n1 --advertise n1.example:7770 --sectors 2"))
	edit := regexp.MustCompile(`sed -i .*`).FindString(readText(t, "../../docs/remote-access.md"))
	out, err := exec.Command("sh", "-c", strings.Replace(edit, "/var/lib/clade", s.work, 1)).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", edit, err, out)
	}
	if c, err := config.Load(s.work); err != nil || c.Admin.HTTPS == "" {
		t.Errorf("%v, with %+v", err, c.Admin)
	}
}
