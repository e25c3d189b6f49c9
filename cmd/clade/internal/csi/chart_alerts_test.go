//go:build linux

package csi

import (
	"strings"
	"testing"
)

func TestTheChartPassesAlertTargetsInASecret(t *testing.T) {
	for values, want := range map[string]string{
		firstMachine + "alerts: {mailTo: a@b.c, smtpTls: tls}": "mail-to: YUBiLmM=\n  smtp-tls: dGxz",
		firstMachine + "alerts: {secret: mine}":                `secretName: "mine"`,
		firstMachine + "alerts: {secret: mine, smtp: mail}":    "not both",
		"alerts: {secret: mine}":                               "alerts needs machines",
	} {
		if out, _ := render(t, values); !strings.Contains(out, want) {
			t.Errorf("%s lacks %q:\n%.500s", values, want, out)
		}
	}
}
