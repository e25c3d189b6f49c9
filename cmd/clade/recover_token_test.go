package main

import (
	"bytes"
	"os"
	"os/exec"
	"testing"

	"clade/cmd/clade/internal/cli"
)

// The test runs itself as a child process with the arguments of clade recover. That command fails,
// because the directory belongs to no node.
func TestTheTokenOfRecoverIsHidden(t *testing.T) {
	const inside = "CLADE_TEST_RECOVER"
	if os.Getenv(inside) != "" {
		at := len(os.Args) - 2
		for os.Args[at] != "recover" {
			at--
		}
		if code := cli.Run(newRootCommand(), os.Args[at:]); code == cli.OK {
			t.Fatal("clade recover succeeded in an empty directory")
		}
		if shown, err := os.ReadFile("/proc/self/cmdline"); err != nil || bytes.Contains(shown, []byte("moth")) || !bytes.Contains(shown, []byte("xxxx")) {
			t.Fatalf("the command line is %q, %v", shown, err)
		}
		return
	}
	for _, args := range [][]string{{"--token", "moth"}, {"--token=moth"}} {
		cmd := exec.Command(os.Args[0], append([]string{"-test.run=^TestTheTokenOfRecoverIsHidden$", "recover",
			"--dry-run", "--witness", "--dir", t.TempDir()}, args...)...)
		cmd.Env = append(os.Environ(), inside+"=1")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v: %v\n%s", args, err, out)
		}
	}
}
