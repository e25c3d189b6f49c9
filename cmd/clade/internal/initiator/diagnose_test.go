package initiator

import (
	"strings"
	"testing"
	"time"

	"clade/aoe"
	"clade/aoe/initiator/initiatortest"
	"clade/aoe/link"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

func TestAFailedWriteNamesItsCause(t *testing.T) {
	for _, c := range []struct {
		refused     bool // otherwise writes get no answer
		code        int
		want, wrong string
	}{
		{false, cli.NotFound, "the cluster is full", "right interface"},
		{true, refusal.Refused, "not attached", "--force"},
	} {
		target := &initiatortest.Target{}
		target.Fault = func(frame []byte, answer bool) int {
			var r aoe.Request
			a, ok := aoe.ParseATA(frame)
			if answer || aoe.ParseRequest(frame, &r) != nil || !ok || a.Command != aoe.ATAWriteExt {
				return 1
			}
			if c.refused {
				refuser := aoe.Target{Identity: aoe.Identity{Shelf: 7, Slot: 1}}
				_, _ = target.Port.Send([]link.TxFrame{{Header: refuser.Refuse(&r, target.MAC, nil).Reply}})
			}
			return 0
		}
		b := newBenchWith(t, target)
		b.stdin = strings.NewReader("data")
		_, code, err := b.run("copy", "-i", "san", "-", "e7.1", "--timeout", "2s")
		if code != c.code || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), c.wrong) {
			t.Errorf("want %q: code %d: %v", c.want, code, err)
		}
	}
}

func TestTheFirstAnswerMayTakeAsLongAsTheFlagSays(t *testing.T) {
	o := &Options{}
	cmd := newCommand(o)
	cmd.SetContext(t.Context())
	if err := cmd.ParseFlags([]string{"--timeout", "120s"}); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := o.firstContact(cmd)
	defer cancel()
	if deadline, _ := ctx.Deadline(); time.Until(deadline) < time.Minute {
		t.Errorf("it waits for %s", time.Until(deadline))
	}
}
