package snapcopy

import (
	"context"
	"testing"

	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/raid/blockmap/transfer"
)

func TestReceiveReportsSkippedStrictDuringUpgrade(t *testing.T) {
	runner := New(func(context.Context, wire.AdminRequest) (wire.AdminReply, error) {
		return wire.AdminReply{}, refusal.Refuse(refusal.NeedsUpgrade, "", "the feature level is too low")
	})
	for _, strict := range []bool{false, true} {
		x := &receiver{runner: runner}
		err := x.adopt(t.Context(), transfer.Properties{Strict: strict})
		if got := x.result(false); err != nil || got.StrictSkipped != strict {
			t.Errorf("strict %t: %+v, %v", strict, got, err)
		}
	}
}
