package ctl

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"clade/cluster/backup"
)

type lineChannel chan string

func (c lineChannel) Write(line []byte) (int, error) {
	c <- string(line)
	return len(line), nil
}

func TestAHungTransferSaysThatItIsWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cmd, lines := &cobra.Command{}, make(lineChannel, 1)
		cmd.SetErr(lines)
		report, finish := showTransfer(cmd, "restoring db")
		defer finish()
		time.Sleep(5 * time.Second)
		report(backup.Progress{})
		hung := time.Now()
		if line := <-lines; !strings.HasPrefix(line, "waiting") || time.Since(hung) != time.Minute {
			t.Errorf("after %v: %q", time.Since(hung), line)
		}
	})
}
