package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"

	"clade/integration/need"
)

// alertReceiver records its requests, and fails those for a path with "broken".
func alertReceiver(t *testing.T) (url string, received func() string) {
	var mu sync.Mutex
	var all strings.Builder
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		body, _ := io.ReadAll(req.Body)
		mu.Lock()
		defer mu.Unlock()
		all.WriteString(req.Method + " " + req.URL.Path + " " + string(body) + "\n")
		if strings.Contains(req.URL.Path, "broken") {
			w.WriteHeader(http.StatusBadGateway)
		}
	}))
	t.Cleanup(server.Close)
	return server.URL, func() string {
		mu.Lock()
		defer mu.Unlock()
		return all.String()
	}
}

func TestAlertsAreSetUpAndDelivered(t *testing.T) {
	t.Parallel()
	s := scriptedSite(t)
	url, received := alertReceiver(t)
	mounted := s.work + "/alerts"
	s.check(os.Mkdir(mounted, 0o700))
	node := startServing(t, "env", strings.Fields("CLADE_ALERTS_DIR="+mounted+" "+need.Clade(t)+
		" init --node n1 --san none --nvme none --admin-page "+freeAddress(t)+
		" --disk "+s.work+"/disk --disk-size 128MiB"+
		" --listen "+freeAddress(t)+" --serve --dir "+s.work+"/n1")...)
	s.await("n1", "status --json", "alerts have no target")
	s.until("note: to be told of failures", node.out.String)
	s.fails("n1", "alert test", "clade alert set", "[exit")
	s.fails("n1", "alert set", "name a target", "[exit 2]")
	s.fails("n1", "alert set --webhook ntfy.sh/s3cret", "must be a URL", "[exit 4]")
	s.fails("n1", "alert set --mail-to ops@example.org", "--smtp", "[exit 4]")

	s.expect("n1", "alert set --webhook "+url+"/broken-s3cret --heartbeat "+url+"/beat-s3cret",
		"next: clade alert test")
	s.expect("n1", "alert test", "heartbeat, from n1: accepted", "HTTP 502", "[exit 1]")
	s.expect("n1", "disk detach 1 --yes")
	s.await("n1", "status", "alerts cannot be delivered by webhook")

	s.check(os.WriteFile(mounted+"/webhook", []byte(url+"/s3cret\n"), 0o600))
	s.until("POST /s3cret ", received)
	s.until(`"event":"begin","key":"disk-1"`, func() string {
		_, delivered, _ := strings.Cut(received(), "POST /s3cret ")
		return delivered
	})
	s.await("n1", "alert test", "webhook, from n1: accepted")
	s.await("n1", "alert show", "open alert")

	s.fails("n1", "alert mute soon", "write a duration", "[exit 2]")
	s.fails("n1", "alert mute 169h", "at most 7d", "[exit 4]")
	s.expect("n1", "alert mute 7d", "alerts are muted until")
	s.await("n1", "status", "alerts are muted for another")
	s.expect("n1", "alert mute off", "alerts are not muted")
	s.check(os.WriteFile(s.work+"/empty.pem", nil, 0o600))
	s.fails("n1", "alert set --smtp-ca-file "+s.work+"/empty.pem", "contains no certificate", "[exit 2]")

	shown := node.out.String()
	for _, command := range []string{"status --json", "events --json", "alert show --json"} {
		shown += s.run(strings.Fields(command + " --dir " + s.work + "/n1"))
	}
	if strings.Contains(shown, "s3cret") || !strings.Contains(shown, "alert set: webhook on") {
		t.Errorf("a secret is shown, or the audit log lacks the change:\n%s", shown)
	}
}
