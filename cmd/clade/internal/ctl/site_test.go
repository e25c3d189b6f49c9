package ctl

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"clade/cluster/core/report"
)

// TestVolumesAreSwitchedSimultaneously: the node refuses all requests, but only when it has all of
// them. A refusal counts unless the volume's epoch has changed.
func TestVolumesAreSwitchedSimultaneously(t *testing.T) {
	for epoch, fails := range map[int]bool{1: true, 2: false} {
		volumes := []*report.VolumeStatus{{ID: 1, Epoch: 1}, {ID: 2, Epoch: 1}, {ID: 3, Epoch: 1}}
		var asked atomic.Int32
		all := make(chan struct{})
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			if req.Method == http.MethodGet {
				fmt.Fprintf(w, `{"volumes": [{"id": 1, "epoch": 2}, {"id": 2, "epoch": 2}, {"id": 3, "epoch": %d}]}`,
					epoch)
				return
			}
			n := int(asked.Add(1))
			if n == len(volumes) {
				close(all)
			}
			if n > 1 { // the first request goes alone
				select {
				case <-all:
				case <-t.Context().Done():
				}
			}
			w.WriteHeader(http.StatusConflict)
			fmt.Fprint(w, `{"err": "not now", "refused": true}`)
		}))
		t.Cleanup(node.Close)
		target := Target{addr: strings.TrimPrefix(node.URL, "http://")}
		err := siteSwitch{&target}.switchVolumes(t.Context(), volumes, true)
		if (err != nil) != fails || (fails && !strings.Contains(err.Error(), "not now")) {
			t.Errorf("at epoch %d: %v", epoch, err)
		}
	}
}

func TestAChangedEffectSwitchesNoVolumeOff(t *testing.T) {
	var asked atomic.Int32
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if req.Method == http.MethodGet {
			fmt.Fprint(w, `{"volumes": [{"id": 1, "epoch": 2}, {"id": 2, "epoch": 1}]}`)
			return
		}
		asked.Add(1)
		w.WriteHeader(http.StatusConflict)
		fmt.Fprint(w, `{"err": "the effect has changed", "refused": true, "code": "changed"}`)
	}))
	t.Cleanup(node.Close)
	target := Target{addr: strings.TrimPrefix(node.URL, "http://")}
	volumes := []*report.VolumeStatus{{ID: 1, Epoch: 1}, {ID: 2, Epoch: 1}}
	if err := (siteSwitch{&target}).switchVolumes(t.Context(), volumes, true); err == nil || asked.Load() != 1 {
		t.Errorf("after %d requests: %v", asked.Load(), err)
	}
}
