package main

import (
	"os/exec"
	"strings"
	"testing"

	"clade/cluster/local/config"
	"clade/integration/manual"
)

func TestTheManualEnablesHTTPS(t *testing.T) {
	t.Parallel()
	s := newScript(t)
	s.run(strings.Fields("init --dir $WORK --cluster lab --shelf 7 --node n1 --advertise n1.example:7770 --sectors 2"))
	for _, address := range []string{"127.0.0.1:7772", "127.0.0.2:7772"} { // the second replaces the first
		page := manual.Page(t, "docs/operate/remote-access.md").With("/var/lib/clade", s.work, "10.0.0.1:7772", address)
		edit := page.Steps()[0].Commands[0]
		if out, err := exec.Command("sh", "-c", edit).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", edit, err, out)
		}
		if c, err := config.Load(s.work); err != nil || c.Admin.HTTPS != address {
			t.Errorf("%v, with %+v", err, c.Admin)
		}
	}
}
