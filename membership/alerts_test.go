package membership

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestSetAlerts(t *testing.T) {
	s := &State{FeatureLevel: int(CapAlerts) - 1}
	c := &SetAlerts{Targets: AlertTargets{Secrets: AlertSecrets{Webhook: "https://example.org/s3cret"}}}
	for _, want := range []error{ErrFeature, nil, ErrInUse} { // the last is based on outdated settings
		if err := c.apply(s, Header{}).Err; !errors.Is(err, want) {
			t.Errorf("%v, not %v", err, want)
		}
		s.FeatureLevel = int(CapAlerts)
	}
	text := c.Text(s) + fmt.Sprintf("%+v", s.Credentials)
	if !s.Credentials.Alerts.Exist() || strings.Contains(text, "s3cret") {
		t.Error(text)
	}
	c.Targets = AlertTargets{Version: 1}
	for bytes, want := range []error{ErrInvalid, nil} {
		c.Targets.Mail.CACert = strings.Repeat("x", MaxAlertTargetBytes+1-bytes)
		if err := c.apply(s, Header{}).Err; !errors.Is(err, want) {
			t.Errorf("%v, not %v", err, want)
		}
	}
}
