package report

import (
	"strings"
	"testing"
)

func TestNodesInPodsAdviseKubectl(t *testing.T) {
	for advice, want := range map[string]string{
		violationAdvice("n1"):                    "kubectl -n storage delete pod POD",
		"on that machine: systemctl start clade": "kubectl -n storage describe pods",
		"systemctl status clade-backup-agent":    "-c backup",
	} {
		list := []Problem{{Do: advice}}
		AdviseKubectl("storage", list)
		if got := list[0].Do; !strings.Contains(got, want) || strings.Contains(got, "systemctl") {
			t.Errorf("%q became %q", advice, got)
		}
	}
}
