package fence

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"clade/cluster/poll"
)

func TestKeysNeverChange(t *testing.T) {
	for _, name := range []string{"db1", "DB1.example.com"} {
		if key := keyOf(name); key != 0xc1ad82e64648d9ab {
			t.Errorf("%s has the key %#x", name, key)
		}
	}
}

func TestReservationsNeedAnNVMeDevice(t *testing.T) {
	code, out := run("-o monitor --via reservation --volumes "+t.TempDir(), "")
	if code != exitFailed || !strings.Contains(out, "via=api") {
		t.Errorf("exit %d: %s", code, out)
	}
}

func TestAHostKeepsItsOtherVolumesWhileItResets(t *testing.T) {
	defer func() { awaitReset = poll.Sleep }()
	for flags, want := range map[string][]string{ // what b can write to during each wait
		"":                               nil,
		"--reset-volume v1":              {"v2"},
		"--reset-volume v2":              {"v1"},
		"--reset-volume v2 --volumes v1": {"v1"},
	} {
		s := newSite(t, viaReservation)
		var writable []string
		awaitReset = func(ctx context.Context, wait time.Duration) bool {
			if deadline, _ := ctx.Deadline(); wait != time.Hour || time.Until(deadline) < wait {
				t.Errorf("%s: off waits %v, and times out at %v", flags, wait, deadline)
			}
			for _, v := range s.State.Volumes {
				if v.Access.Reservation.MayWrite("b") {
					writable = append(writable, v.Name)
				}
			}
			return true
		}
		s.play(strings.ReplaceAll(allOn+"\na off -n b --reset-wait 3600 => 0", "=>", flags+" =>") + "\nwriters ac")
		if !slices.Equal(writable, want) {
			t.Errorf("%s: while off waited, b could write to %v, want %v", flags, writable, want)
		}
	}
}

func TestAnInterruptedWaitIsNoFence(t *testing.T) {
	defer func() { awaitReset = poll.Sleep }()
	awaitReset = func(context.Context, time.Duration) bool { return false }
	newSite(t, viaReservation).play(allOn + `
		a off -n b --reset-volume v2 => 1 cannot wait
		writers abc
		b check => 2 has to restart
		b off -n a --reset-volume v2 => 1 cannot fence
		a check => 0`)
}

func TestAHostRestartsWithinTheWaitForItsReset(t *testing.T) {
	defer func() { awaitReset = poll.Sleep }()
	for name, c := range map[string]struct{ meanwhile, outcome string }{
		"and is fenced again": {"b on -n b => 0", "0 Success\nwriters ac"},
		"and fences first":    {"b on -n b => 0\nb off -n a --volumes v2 => 0", "1 cannot fence\nb check => 0"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, viaReservation)
			awaitReset = func(context.Context, time.Duration) bool {
				s.play(c.meanwhile) // every story begins with freshly booted hosts
				return true
			}
			s.play(allOn + "\na off -n b --reset-volume v2 => " + c.outcome)
		})
	}
}
