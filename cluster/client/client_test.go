package client

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"clade/cluster/api"
)

// The texts are those of released binaries, whose errors have no code.
func TestWhatAnOlderNodeLacksNeedsTheUpgrade(t *testing.T) {
	for text, lacks := range map[string]bool{
		`"volume_rename" is no operator's command`: true,
		`create: json: unknown field "thin"`:       true,
		`disk 1 holds shards`:                      false,
	} {
		w := httptest.NewRecorder()
		w.WriteHeader(http.StatusConflict)
		if err := json.NewEncoder(w).Encode(api.Error{Message: text, Refused: true}); err != nil {
			t.Fatal(err)
		}
		if e := decodeError(w.Code, w.Body); api.HasCode(e, api.CodeNeedsUpgrade) != lacks {
			t.Errorf("%s: %+v", text, e)
		}
	}
}
