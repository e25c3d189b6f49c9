package notify

import (
	"encoding/json"
	"io"
	"log/slog"
	"mime"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"clade/cluster/core/alerts"
	"clade/membership"
)

// hostile has names that a shell, a header, Slack or a template would interpret.
var hostile = &alerts.Message{Event: alerts.Begin, Key: "node-3", Cluster: "läb {{.x}}\r\nBcc: x@example.org",
	What: "node $(exit 1); \"<!channel>\" is `down`", Do: "clade status", Urgent: true}

func testNotifier(command string) *Notifier {
	return &Notifier{opt: Options{Command: command, Log: slog.New(slog.DiscardHandler)},
		dialMail: new(net.Dialer).DialContext}
}

func TestTheCommandGetsTextsAsText(t *testing.T) {
	out := filepath.Join(t.TempDir(), "out")
	n := testNotifier(`printf '%s|%s|%s' "$CLADE_EVENT" "$CLADE_REMINDER" "$CLADE_PROBLEM" > "` + out + `"`)
	x := *hostile
	x.Event = alerts.Reminder
	failure := n.send(t.Context(), alerts.Command, &membership.AlertTargets{}, &x)
	if raw, err := os.ReadFile(out); failure != "" || string(raw) != "begin|1|"+x.What {
		t.Errorf("%s, %v: %s", failure, err, raw)
	}
	failure = testNotifier("echo s3cret; exit 3").send(t.Context(), alerts.Command, &membership.AlertTargets{}, &x)
	if failure != "exit status 3" {
		t.Errorf("failure: %q", failure)
	}
}

func TestTheWebhookGetsTextsAsText(t *testing.T) {
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, req *http.Request) {
		var got webhookBody
		raw, _ := io.ReadAll(req.Body)
		title, _ := new(mime.WordDecoder).DecodeHeader(req.Header.Get("X-Title"))
		if json.Unmarshal(raw, &got) != nil || !strings.Contains(got.Text, "&lt;!channel&gt;") ||
			!strings.Contains(got.Message, hostile.What) || title != "Clade läb ((.x)) Bcc: x@example.org: URGENT" {
			t.Errorf("%s: %s", title, raw)
		}
	}))
	defer receiver.Close()
	if err := postWebhook(t.Context(), receiver.URL, hostile); err != nil {
		t.Error(err)
	}
}

func TestFailuresOmitTheURL(t *testing.T) {
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if req.URL.Query().Has("moved") {
			http.Redirect(w, req, "/s3cret", http.StatusFound)
		} else {
			http.Error(w, "no such topic: "+req.URL.Path, http.StatusNotFound)
		}
	}))
	fails := func(query, want string) {
		t.Helper()
		address := strings.Replace(receiver.URL, "//", "//user:s3cret@", 1) + "/s3cret" + query
		targets := &membership.AlertTargets{Secrets: membership.AlertSecrets{Webhook: address, Heartbeat: address}}
		for _, c := range []alerts.Channel{alerts.Webhook, alerts.Heartbeat} {
			got := testNotifier("").send(t.Context(), c, targets, hostile)
			if !strings.Contains(got, want) || strings.Contains(got, "s3cret") {
				t.Errorf("%s: %q", c, got)
			}
		}
	}
	fails("", "404")
	fails("?moved", "redirects")
	receiver.Close()
	fails("", "refused")
}

func TestFilesOutlastTheProcess(t *testing.T) {
	first := files{dir: t.TempDir(), log: slog.New(slog.DiscardHandler)}
	first.storeBook(&alerts.Book{Alerts: []*alerts.Alert{{ID: "a"}}}, 1)
	first.storeStamp(alerts.Stamp{ServedMs: 1e12}, true)
	first.storeStamp(alerts.Stamp{ServedMs: 1e12 + 1, Stopped: true}, true)
	next := files{dir: first.dir, log: first.log}
	if book, stamp := next.load(); len(book.Alerts) != 1 || !stamp.Stopped {
		t.Errorf("%+v, %+v", book, stamp)
	}
	next.storeStamp(alerts.Stamp{ServedMs: 2e12}, false)
	if _, stamp := next.load(); stamp.ServedMs != 0 {
		t.Errorf("without a target, the stamp %+v stays and grows old", stamp)
	}
}
