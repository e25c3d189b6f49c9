package rule_test

import (
	"errors"
	"fmt"
	"runtime"
	"testing"

	"clade/raid/rule"
)

// inProduction runs f without assertions, and returns the violations that were reported.
func inProduction(f func()) (reported []rule.Violation) {
	rule.Observe(func(v rule.Violation) { reported = append(reported, v) })
	defer rule.Observe(func(rule.Violation) {})
	rule.WithoutAssertions(f)
	return reported
}

// here returns its caller's place as a violation names it.
func here() string {
	_, _, line, _ := runtime.Caller(1)
	return fmt.Sprintf("rule/rule_test.go:%d", line)
}

func TestAnInvariantThatHoldsHasNoEffect(t *testing.T) {
	var g rule.Guard
	g.Require(true, "holds")
	if !rule.Assert(true, "holds") || rule.Check(true, "holds") != nil || !g.Assert(true, "holds") {
		t.Error("the caller is told to abort")
	}
	if g.Violation() != nil {
		t.Errorf("the machine has stopped: %v", g.Violation())
	}
}

func TestAViolationFailsATest(t *testing.T) {
	for name, c := range map[string]struct {
		violate func(*rule.Guard)
		want    string
	}{
		"an assertion": {func(*rule.Guard) { _ = rule.Assert(false, "planted") }, "assertion failed: planted"},
		"a guard":      {func(g *rule.Guard) { g.Require(false, "planted") }, "assertion failed: planted"},
		"a panic":      {func(g *rule.Guard) { defer g.Contain(); panic("planted") }, "planted"},
	} {
		t.Run(name, func(t *testing.T) {
			defer func() {
				if got := recover(); got != c.want {
					t.Errorf("the panic is %v, want %q", got, c.want)
				}
			}()
			c.violate(new(rule.Guard))
		})
	}
}

func TestAViolationInProductionIsReportedWithItsPlace(t *testing.T) {
	var proceeds bool
	var err error
	var first, second string
	reported := inProduction(func() {
		proceeds, first = rule.Assert(false, "first"), here()
		err, second = rule.Check(false, "second"), here()
	})
	want := []rule.Violation{{Invariant: "first", Place: first}, {Invariant: "second", Place: second}}
	if fmt.Sprint(reported) != fmt.Sprint(want) {
		t.Fatalf("reported %v, want %v", reported, want)
	}
	if violation := (*rule.Violation)(nil); proceeds || !errors.As(err, &violation) || *violation != want[1] {
		t.Errorf("the caller proceeds: %t; the error is %v", proceeds, err)
	}
}

func TestAGuardStopsItsMachineAtTheFirstViolation(t *testing.T) {
	for name, c := range map[string]struct {
		input func(*rule.Guard) (place string)
		want  string
	}{
		"an assertion": {func(g *rule.Guard) string {
			if proceeds, place := g.Assert(false, "cause"), here(); !proceeds {
				return place
			}
			return "the caller proceeds"
		}, "cause"},
		"a requirement": {func(g *rule.Guard) string { g.Require(false, "cause"); return here() }, "cause"},
		"a panic": {func(g *rule.Guard) (place string) {
			defer g.Contain()
			panic(func() string { place = here(); return "cause" }())
		}, "panic: cause"},
	} {
		var g rule.Guard
		want := rule.Violation{Invariant: c.want}
		reported := inProduction(func() {
			want.Place = c.input(&g)
			g.Require(false, "consequence")
		})
		if len(reported) != 1 || reported[0] != want || *g.Violation() != want {
			t.Errorf("%s: reported %v, stopped by %v; want %v", name, reported, g.Violation(), want)
		}
	}
}

// The stack of this goroutine has no frame of Clade's other packages.
func TestAViolationWithoutACallerIsStillReported(t *testing.T) {
	reported := make(chan rule.Violation)
	rule.Observe(func(v rule.Violation) { reported <- v })
	defer rule.Observe(func(rule.Violation) {})
	rule.WithoutAssertions(func() {
		go new(rule.Guard).Require(false, "planted")
		if v := <-reported; v.Invariant != "planted" {
			t.Errorf("reported %v", v)
		}
	})
}
