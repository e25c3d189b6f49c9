package ctl

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/spf13/cobra"
)

// awaitMovesOnLaggingNode waits on a node that learns of a paused migration only when it catches up.
func awaitMovesOnLaggingNode(t *testing.T, nodes string) error {
	var caughtUp atomic.Bool
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/sync") {
			caughtUp.Store(true)
		}
		moves := ""
		if caughtUp.Load() {
			moves = `{"what": "disk 3", "held": true}`
		}
		fmt.Fprintf(w, `{"self": 1, "nodes": [%s], "moves": [%s], "moving": {"stopped": true}}`, nodes, moves)
	}))
	defer node.Close()
	target := Target{addr: strings.TrimPrefix(node.URL, "http://"), cmd: &cobra.Command{}}
	target.cmd.SetContext(t.Context())
	_, err := target.awaitMoves(target.cmd)
	return err
}

func TestALaggingNodeDoesNotReportMigrationsAsComplete(t *testing.T) {
	for _, nodes := range []string{``, `{"id": 1}`} {
		if err := awaitMovesOnLaggingNode(t, nodes); !strings.Contains(fmt.Sprint(err), "disk 3 is blocked") {
			t.Errorf("with the nodes [%s]: %v", nodes, err)
		}
	}
}

func TestARetiredNodeNeedNotCatchUp(t *testing.T) {
	for _, nodes := range []string{`{"id": 2}`, `{"id": 1, "leaving": true}`} {
		if err := awaitMovesOnLaggingNode(t, nodes); err != nil {
			t.Errorf("with the nodes [%s]: %v", nodes, err)
		}
	}
}
