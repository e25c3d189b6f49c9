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
	if ok := summarize(strings.NewReader(passing), &out, 0); !ok || out.String() != want {
		t.Errorf("%t:\n%s", ok, out.String())
	}
}

func TestATestThatRanLaterIsNotListedAsSkipped(t *testing.T) {
	var out strings.Builder
	summarize(strings.NewReader(passing+`{"Action":"pass","Package":"clade/a","Test":"TestLab"}`), &out, 0)
	if !strings.HasSuffix(out.String(), "No tests were skipped.\n") {
		t.Error(out.String())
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
		if ok := summarize(in, &out, 0); ok || !strings.Contains(out.String(), want) {
			t.Errorf("%t, want %q in\n%s", ok, want, out.String())
		}
	}
}

func TestSlowestTestsAreListed(t *testing.T) {
	const events = `{"Action":"pass","Package":"clade/a","Test":"TestQuick","Elapsed":1}
{"Action":"pass","Package":"clade/a","Test":"TestSerial/one","Elapsed":9}
{"Action":"pass","Package":"clade/a","Test":"TestSerial","Elapsed":9}
{"Action":"pass","Package":"clade/a","Test":"TestParallel/one","Elapsed":5}
{"Action":"pass","Package":"clade/a","Test":"TestParallel","Elapsed":0.1}
{"Action":"pass","Package":"clade/a","Elapsed":15}`
	var out strings.Builder
	summarize(strings.NewReader(events), &out, 2)
	want := "\nSlowest tests:\n     9.0 s  a TestSerial\n     5.0 s  a TestParallel/one\n\n"
	if !strings.HasPrefix(out.String(), want) {
		t.Errorf("got\n%s", out.String())
	}
}
