package main

import (
	"fmt"
	"os"
	"path/filepath"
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

func skipFile(t *testing.T) string { return filepath.Join(t.TempDir(), "bin", "skipped") }

func TestTotalsComeLastAndSkipsGoToAFile(t *testing.T) {
	var out strings.Builder
	file := skipFile(t)
	want := "ok  \tclade/a\t0.1s\n\nPASS: 1 tests passed, 0 failed, 1 skipped (listed in " + file + ")\n"
	if ok := summarize(strings.NewReader(passing), &out, 0, file); !ok || out.String() != want {
		t.Errorf("%t:\n%s", ok, out.String())
	}
	if text, err := os.ReadFile(file); string(text) != "needs root\n    a TestLab\n" {
		t.Errorf("%q, %v", text, err)
	}
}

func TestOmittedPackagesAreCountedAndListed(t *testing.T) {
	var out strings.Builder
	file := skipFile(t)
	summarize(strings.NewReader(passing), &out, 0, file, "clade/b", "clade/c")
	text, err := os.ReadFile(file)
	if !strings.Contains(out.String(), "2 slow packages") || !strings.HasSuffix(string(text), "clade/c\n") {
		t.Errorf("%s\n%q, %v", out.String(), text, err)
	}
}

func TestARunWithoutTestsFails(t *testing.T) {
	var out strings.Builder
	if summarize(strings.NewReader(""), &out, 0, skipFile(t)) || !strings.Contains(out.String(), "FAIL: 0 tests") {
		t.Error(out.String())
	}
}

func TestATestThatRanLaterIsNotListedAsSkipped(t *testing.T) {
	var out strings.Builder
	summarize(strings.NewReader(passing+`{"Action":"pass","Package":"clade/a","Test":"TestLab"}`), &out, 0, skipFile(t))
	if !strings.Contains(out.String(), "2 tests passed, 0 failed, 0 skipped") {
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
		if ok := summarize(in, &out, 0, skipFile(t)); ok || !strings.Contains(out.String(), want) {
			t.Errorf("%t, want %q in\n%s", ok, want, out.String())
		}
	}
}

func TestAFailedCheckIsRepeatedWithoutTheLog(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("a_test.go", []byte("t.Log(x)\nt.Error(x)\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	const event = `{"Package":"clade/.","Test":"TestSum","Action":%q,"Output":%q}` + "\n"
	const failure = "    a_test.go:2: wrong sum:\n        7\n"
	noise := strings.Repeat("    a_test.go:1: noise\n        more\n", 100)
	events := fmt.Sprintf(event+event, "output", noise+failure+noise, "fail", "")
	var out strings.Builder
	summarize(strings.NewReader(events), &out, 0, skipFile(t))
	if !strings.Contains(out.String(), "Failed:\n  . TestSum\n"+failure+"\nFAIL") {
		t.Error(out.String())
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
	summarize(strings.NewReader(events), &out, 2, skipFile(t))
	want := "\nSlowest tests:\n     9.0 s  a TestSerial\n     5.0 s  a TestParallel/one\n\n"
	if !strings.HasPrefix(out.String(), want) {
		t.Errorf("got\n%s", out.String())
	}
}
