package ctl

import (
	"bufio"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/client"
)

func TestASlowSyncShowsItsProgress(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"volumes": [{}, {"replication": {"peer": "other", "state": "sending"}},
			{"replication": {"peer": "dr", "state": "idle"}},
			{"replication": {"peer": "dr", "address": "e7.1", "state": "sending",
				"transfer": {"full": true, "done_bytes": 1, "total_bytes": 4, "bytes_per_second": 50000}}},
			{"replication": {"peer": "dr", "state": "starting"}}]}`)
	}))
	defer node.Close()
	stderr, w := io.Pipe()
	cmd := &cobra.Command{}
	target := &Target{addr: strings.TrimPrefix(node.URL, "http://"), notices: waitNotices{cmd: cmd}}
	cmd.SetErr(w)
	defer watchSync(target, func(x *api.Replication) bool { return x.Peer == "dr" })()
	line := ""
	err := target.request(func(*client.Client) (err error) {
		defer stderr.Close()
		line, err = bufio.NewReader(stderr).ReadString('\n')
		return err
	})
	if err != nil || !strings.HasSuffix(line, "e7.1 sending in full (25%), 50 kB/s; 2 volumes left\n") {
		t.Errorf("%q, %v", line, err)
	}
}

func TestTheLastTransferReportsAVolumeThatMayBePromoted(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			_, _ = io.WriteString(w, `{"outcomes": [{"address": "e7.1", "error": "not served"},
				{"address": "e7.2", "skipped": "it is a replica"}]}`)
			return
		}
		_, _ = io.WriteString(w, `{"peers": [{"name": "dr", "volumes": ["e7.1", "e7.2"]}], "volumes": [
			{"address": "e7.1", "replication": {"peer": "dr", "role": "replica", "role_unconfirmed": true}},
			{"address": "e7.2", "replication": {"peer": "dr", "role": "replica", "role_unconfirmed": true}}]}`)
	}))
	defer node.Close()
	target := &Target{addr: strings.TrimPrefix(node.URL, "http://"), notices: waitNotices{cmd: &cobra.Command{}}}
	lagging, err := lastTransfer(t.Context(), target, time.Minute)
	if err != nil || len(lagging) != 1 || lagging[0].Address != "e7.1" {
		t.Errorf("%+v, %v", lagging, err)
	}
}
