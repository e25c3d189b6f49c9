package drives

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"clade/cluster/core/wire"
	"clade/membership"
)

// Smartctl asks one drive for its SMART data. One goroutine may use it.
type Smartctl struct {
	Program string        // a path, or a name in PATH
	Device  string        // such as /dev/sdb
	Timeout time.Duration // of one run
	// Report is preferred to running the program, for which a node usually lacks the privileges.
	// See SmartReport.
	Report string

	running chan struct{} // gets the result of a run that has not been waited for; nil: there is none
}

// Read runs smartctl, and returns the drive's health with its model and serial number. The health
// is nil if the program is not installed.
//
// A process that waits for a hung drive cannot be killed. Read does not wait for such a process,
// and starts no other until it has exited.
func (c *Smartctl) Read(ctx context.Context) (*wire.Smart, membership.Hardware) {
	if raw := c.recentReport(); len(raw) > 0 {
		return parseSmart(raw)
	}
	timedOut := &wire.Smart{Err: fmt.Sprintf("smartctl did not answer within %s", c.Timeout)}
	if c.running != nil && len(c.running) == 0 {
		return timedOut, membership.Hardware{}
	}
	c.running = nil
	var out bytes.Buffer
	cmd := exec.Command(c.Program, "--json", "--info", "--health", "--attributes", "--log=devstat,7", c.Device)
	cmd.Stdout, cmd.SysProcAttr = &out, &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); errors.Is(err, exec.ErrNotFound) {
		return nil, membership.Hardware{}
	} else if err != nil {
		return &wire.Smart{Err: membership.HardwareText(err.Error())}, membership.Hardware{}
	}
	exited := make(chan struct{}, 1)
	go func() {
		_ = cmd.Wait() // the exit code is not 0 for many findings, which the output has too
		exited <- struct{}{}
	}()
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	select {
	case <-exited:
		return parseSmart(out.Bytes())
	case <-ctx.Done():
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // it may have just exited
		c.running = exited
		return timedOut, membership.Hardware{}
	}
}

// reportAgeMax is when a report of clade-smart.service is too old. That runs every five minutes.
const reportAgeMax = 20 * time.Minute

// SmartReport returns the file in which clade-smart.service leaves the output of smartctl for a
// drive. The sequence number distinguishes it from an earlier drive with the same name.
func (s System) SmartReport(drive string) string {
	return s.path("run/clade-smart", drive+"-"+strings.TrimSpace(s.attribute(drive, "diskseq"))+".json")
}

// recentReport returns the contents of Report, or nil if there is no recent one.
func (c *Smartctl) recentReport() []byte {
	if info, err := os.Stat(c.Report); err != nil || time.Since(info.ModTime()) > reportAgeMax {
		return nil
	}
	raw, _ := os.ReadFile(c.Report) // without it, the node runs smartctl
	return raw
}
