package drives

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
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

	running chan struct{} // gets the result of a run that has not been waited for; nil: there is none
}

// Read runs smartctl, and returns the drive's health with its model and serial number. The health
// is nil if the program is not installed.
//
// A process that waits for a hung drive cannot be killed. Read does not wait for such a process,
// and starts no other until it has exited.
func (c *Smartctl) Read(ctx context.Context) (*wire.Smart, membership.Hardware) {
	timedOut := &wire.Smart{Err: fmt.Sprintf("smartctl did not answer within %s", c.Timeout)}
	if c.running != nil && len(c.running) == 0 {
		return timedOut, membership.Hardware{}
	}
	c.running = nil
	var out bytes.Buffer
	cmd := exec.Command(c.Program, "--json", "--info", "--health", "--attributes", c.Device)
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

// smartOutput is the part of smartctl's JSON that Clade reads.
type smartOutput struct {
	Smartctl struct {
		Messages []struct{ String string }
	}
	Model  string `json:"model_name"`
	Serial string `json:"serial_number"`
	Status struct {
		Passed *bool
	} `json:"smart_status"`
	NVMe struct {
		Used *int `json:"percentage_used"`
	} `json:"nvme_smart_health_information_log"`
	SCSIUsed *int `json:"scsi_percentage_used_endurance_indicator"`
	ATA      struct {
		Table []struct {
			Name  string
			Value int
		}
	} `json:"ata_smart_attributes"`
}

// lifeLeft are the ATA attributes whose normalized value falls from 100 as an SSD wears out.
var lifeLeft = []string{"Wear_Leveling_Count", "SSD_Life_Left", "Media_Wearout_Indicator", "Percent_Lifetime_Remain"}

func parseSmart(raw []byte) (*wire.Smart, membership.Hardware) {
	var o smartOutput
	if json.Unmarshal(raw, &o) != nil {
		return &wire.Smart{Err: "smartctl printed no JSON; it must be version 7 or newer"}, membership.Hardware{}
	}
	smart := &wire.Smart{WearPercent: cmp.Or(o.NVMe.Used, o.SCSIUsed)}
	for _, a := range o.ATA.Table {
		if smart.WearPercent == nil && slices.Contains(lifeLeft, a.Name) && a.Value <= 100 {
			smart.WearPercent = new(100 - a.Value)
		}
	}
	switch {
	case o.Status.Passed != nil:
		smart.Failing = !*o.Status.Passed
	case len(o.Smartctl.Messages) > 0:
		smart.Err = firstText(o.Smartctl.Messages[0].String, "smartctl failed")
	default:
		smart.Err = "the drive reports no health status"
	}
	return smart, membership.Hardware{Model: firstText(o.Model), Serial: firstText(o.Serial)}
}
