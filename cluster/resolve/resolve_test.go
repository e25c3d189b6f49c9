package resolve

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// fakeSystem replaces the name server and the machine's interfaces. Lists are separated by spaces.
type fakeSystem struct {
	answer, own string
	delay       time.Duration
	err         error
}

func fake(t *testing.T) *fakeSystem {
	f := &fakeSystem{}
	system = newResolver()
	t.Cleanup(func() { system = newResolver() })
	system.query = func(context.Context, string, string) (found []netip.Addr, _ error) {
		time.Sleep(f.delay)
		for text := range strings.FieldsSeq(f.answer) {
			found = append(found, netip.MustParseAddr(text))
		}
		return found, f.err
	}
	system.own = func() (own []net.Addr, _ error) {
		for text := range strings.FieldsSeq("127.0.0.1 fe80::1 " + f.own) {
			own = append(own, &net.IPNet{IP: net.ParseIP(text), Mask: net.CIDRMask(120, 128)})
		}
		return own, nil
	}
	return f
}

func TestASlowOrDeadNameServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := fake(t)
		dead := &net.DNSError{IsTimeout: true}
		for _, step := range []struct {
			server fakeSystem
			want   string
			takes  time.Duration
		}{
			{fakeSystem{err: dead}, "[]", 0},
			{fakeSystem{answer: "10.0.0.1", delay: 5 * time.Second}, "[10.0.0.1]", 5 * time.Second},
			{fakeSystem{answer: "::ffff:10.0.0.2"}, "[10.0.0.2]", 0},
			{fakeSystem{answer: "10.0.0.3", delay: 5 * time.Second}, "[10.0.0.2]", freshWait},
			{fakeSystem{err: dead, delay: 10 * time.Second}, "[10.0.0.3]", freshWait},
			{fakeSystem{err: dead}, "[10.0.0.3]", 0},
			{fakeSystem{err: &net.DNSError{IsNotFound: true}}, "[10.0.0.3]", 0},
			{fakeSystem{err: dead}, "[10.0.0.3]", 0},
			{fakeSystem{answer: "127.0.0.1"}, "[127.0.0.1 10.0.0.3]", 0},
			{fakeSystem{answer: "0.0.0.0 ::"}, "[0.0.0.0 :: 10.0.0.3]", 0},
			{fakeSystem{answer: "10.0.0.4"}, "[10.0.0.4]", 0},
			{fakeSystem{answer: "127.0.1.1"}, "[127.0.1.1]", 0},
		} {
			*f = step.server
			began := time.Now()
			found, err := Lookup(t.Context(), "n1")
			if fmt.Sprint(found) != step.want || (err == nil) != (found != nil) || time.Since(began) != step.takes {
				t.Errorf("%+v: %v, %v after %s", step, found, err, time.Since(began))
			}
			time.Sleep(time.Minute)
			known := Known()
			f = fake(t) // another process
			Restore(known)
		}
	})
}

func TestDialTriesEveryAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := fake(t)
		errForeign := errors.New("another cluster")
		wanted, _ := net.Pipe()
		dial := func(ctx context.Context, _, address string) (net.Conn, error) {
			switch address {
			case "10.0.0.1:1":
				return nil, &net.OpError{Op: "dial"}
			case "10.0.0.2:1":
				return nil, errForeign
			case "10.0.0.3:1":
				<-ctx.Done()
				return nil, ctx.Err()
			}
			return wanted, nil
		}
		f.answer = "10.0.0.1 10.0.0.2 10.0.0.3 10.0.0.4"
		if conn, err := Dial(t.Context(), "n1:1", dial); conn != wanted {
			t.Error(err)
		}
		f.answer = "10.0.0.1 10.0.0.2 10.0.0.1"
		if _, err := Dial(t.Context(), "n1:1", dial); !errors.Is(err, errForeign) {
			t.Error(err)
		}
	})
}

func TestOwnAddress(t *testing.T) {
	f := fake(t)
	for _, step := range []struct {
		answer, own string
		use         Use
		want        string
	}{
		{"10.0.0.9 fd00::1 10.0.0.1", "fd00::1 10.0.0.1", ForHosts, "10.0.0.1:1"},
		{"10.0.0.9", "10.0.0.1", ForNodes, "not an address of this machine"},
		{"10.0.0.9", "10.0.0.1", Advertised, "10.0.0.9:1"},
		{"::1 127.0.0.1", "10.0.0.1", ForNodes, "127.0.0.1:1"},
		{"127.0.1.1 10.0.0.1", "10.0.0.1", ForNodes, "10.0.0.1:1"},
		{"127.0.1.1 10.0.0.1", "10.0.0.1", ForAdmin, "127.0.1.1:1"},
		{"127.0.1.1", "10.0.0.1", ForNodes, "0.0.0.0:1"},
		{"127.0.1.1", "", ForHosts, "/etc/hosts"},
		{"127.0.1.1", "10.0.0.1 10.0.1.1", ForHosts, "/etc/hosts"},
		{"127.0.1.1", "fd00::1 10.0.1.1", ForHosts, "10.0.1.1:1"},
		{"127.0.1.1", "10.0.0.1 10.0.1.1", ForHosts, "10.0.1.1:1"},
	} {
		*f = fakeSystem{answer: step.answer, own: step.own}
		system.remember("n1", nil) // on a busy machine, the previous answer could win
		if got := fmt.Sprint(Own(t.Context(), "n1:1", step.use)); !strings.Contains(got, step.want) {
			t.Errorf("%+v: %s", step, got)
		}
	}
}

func TestANameServerThatAnswersWithLoopback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		*fake(t) = fakeSystem{answer: "127.0.0.1", own: "10.0.0.1"}
		Restore(Answers{"n1": {netip.MustParseAddr("10.0.0.1")}})
		for use, want := range map[Use]string{ForNodes: "10.0.0.1:1", ForHosts: "10.0.0.1:1", Advertised: "10.0.0.1:1",
			ForAdmin: "127.0.0.1:1"} {
			if got, err := Own(t.Context(), "n1:1", use); got != want {
				t.Errorf("use %d: %s, %v", use, got, err)
			}
		}
		var tried []string
		_, err := Dial(t.Context(), "n1:1", func(_ context.Context, _, address string) (net.Conn, error) {
			tried = append(tried, address)
			return nil, &net.OpError{Op: "dial"}
		})
		if err == nil || fmt.Sprint(tried) != "[10.0.0.1:1 127.0.0.1:1]" {
			t.Errorf("tried %s: %v", tried, err)
		}
	})
}

func TestOldNamesMakeWayForNewOnes(t *testing.T) {
	fake(t)
	for i := range answersMax + 1 {
		system.remember(fmt.Sprint("n", i), []netip.Addr{placeholder})
	}
	if known := Known(); len(known) != answersMax || known[fmt.Sprint("n", answersMax)] == nil {
		t.Errorf("%d names are known, or the newest is not", len(known))
	}
}
