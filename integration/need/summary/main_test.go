package main

import (
	"strings"
	"testing"
)

const passing = `{"Action":"output","Package":"clade/a","Test":"TestLab","Output":"=== RUN   TestLab\n"}
{"Action":"output","Package":"clade/a","Test":"TestLab","Output":"    a_test.go:7: a log line\n"}
{"Action":"output","Package":"clade/a","Test":"TestLab","Output":"    a_test.go:9: needs root\n"}
{"Action":"output","Package":"clade/a","Test":"TestLab","Output":"--- SKIP: TestLab (0.00s)\n"}
{"Action":"skip","Package":"clade/a","Test":"TestLab"}
{"Action":"output","Package":"clade/a","Test":"TestGood","Output":"    a_test.go:20: noise\n"}
{"Action":"pass","Package":"clade/a","Test":"TestGood"}
{"Action":"output","Package":"clade/a","Output":"PASS\n"}
{"Action":"output","Package":"clade/a","Output":"ok  \tclade/a\t0.1s\n"}
{"Action":"pass","Package":"clade/a"}
`

func TestSkippedTestsAreListedLast(t *testing.T) {
	var out strings.Builder
	want := "ok  \tclade/a\t0.1s\n\nSkipped tests, by reason:\n  needs root\n    a TestLab\n"
	if ok := summarize(strings.NewReader(passing), &out); !ok || out.String() != want {
		t.Errorf("%t:\n%s", ok, out.String())
	}
}

func TestFailuresAreShown(t *testing.T) {
	for want, events := range map[string]string{
		"wrong sum": `{"Action":"output","Package":"clade/b","Test":"TestSum","Output":"    b_test.go:3: wrong sum\n"}
{"Action":"fail","Package":"clade/b","Test":"TestSum"}`,
		"timed out": `{"Action":"output","Package":"clade/b","Test":"TestHang","Output":"panic: test timed out\n"}`,
		"undefined": `{"Action":"build-output","ImportPath":"clade/b","Output":"b.go:1: undefined: x\n"}`,
	} {
		var out strings.Builder
		in := strings.NewReader(events + "\n" + `{"Action":"fail","Package":"clade/b"}` + "\n" + passing)
		if ok := summarize(in, &out); ok || !strings.Contains(out.String(), want) {
			t.Errorf("%t, want %q in\n%s", ok, want, out.String())
		}
	}
}
