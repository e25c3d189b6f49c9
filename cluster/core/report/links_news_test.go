package report

import (
	"encoding/json"
	"testing"

	"clade/membership"
)

func TestNewsIsDecodedOnceUntilItChanges(t *testing.T) {
	id := membership.UUID{1}
	news := func(message string) News {
		encoded, err := json.MarshalIndent(ReplicationNews{Links: []LinkNews{{ID: id, Message: message}}}, "", " ")
		if err != nil {
			t.Fatal(err)
		}
		return News{JSON: encoded}
	}
	first := news("reset").Decode(News{})
	if news("reset").Decode(first).decoded != first.decoded {
		t.Error("the same news was decoded twice")
	}
	if got := news("refused").Decode(first).decoded; !got.valid || got.byLink[id].Message != "refused" {
		t.Errorf("changed news became %+v", got)
	}
	if (News{}).Decode(first).decoded.valid {
		t.Error("missing news is valid")
	}
}
