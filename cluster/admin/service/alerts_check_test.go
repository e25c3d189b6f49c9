package service

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"clade/cluster/api"
	"clade/membership"
)

func TestChangeAlertTargets(t *testing.T) {
	before := membership.AlertTargets{Secrets: membership.AlertSecrets{MailPassword: "s3cret"},
		Mail: membership.MailTarget{To: []string{"a@b.c"}, From: "a@b.c", Server: "mx:587", TLS: "starttls", User: "u"}}
	for change, want := range map[string]string{
		`{"mail_to": "X <x@y.z>, z@y.z"}`:            "[x@y.z z@y.z] x@y.z mx:587 starttls u } true",
		`{"mail_to": "x@y.z, a@b.c"}`:                "[x@y.z a@b.c] a@b.c mx:587 starttls u } true",
		`{"smtp": "mx"}`:                             "mx:587 starttls u } true",
		`{"smtp": "mx:465", "smtp_password": "new"}`: "mx:465 tls u } true",
		`{"smtp": "::1", "smtp_user": ""}`:           "[::1]:587 starttls  } false",
		`{"mail_to": ""}`:                            "{[]     } false",

		`{"smtp": "other"}`:                        "password again",
		`{"smtp": "smtp://u:s3cret@mx"}`:           "without a scheme",
		`{"smtp": "mx:0"}`:                         "HOST:PORT",
		`{"smtp_tls": "none"}`:                     "never sent without encryption",
		`{"smtp_tls": "ssl"}`:                      "starttls, tls or none",
		`{"smtp_ca_cert": "x"}`:                    "not a PEM",
		`{"mail_to": "a@b.c\r\nBcc: x@y.z"}`:       "mail addresses",
		`{"mail_from": "nobody"}`:                  "not a mail address",
		`{"webhook": "file:///s3cret"}`:            "must be a URL",
		`{"heartbeat": "https://h:99999/s3cret"}`:  "must be a URL",
		`{"webhook": "https://h/s3cret and more"}`: "must be a URL",
	} {
		var c api.AlertsUpdate
		if err := json.Unmarshal([]byte(change), &c); err != nil {
			t.Fatal(err)
		}
		after, err := ChangeAlertTargets(before, c)
		got := fmt.Sprint(after.Mail, after.Secrets.MailPassword != "")
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) || strings.Contains(got, "s3cret") {
			t.Errorf("%s: %q lacks %q", change, got, want)
		}
	}
}
