package offload

import (
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

func readCPUs() cpuSample {
	var usable unix.CPUSet
	proc, err := procfs.NewDefaultFS()
	if err != nil || unix.SchedGetaffinity(0, &usable) != nil {
		return cpuSample{}
	}
	stat, err := proc.Stat()
	if err != nil {
		return cpuSample{}
	}
	s := cpuSample{at: time.Now(), idleSeconds: map[int64]float64{}}
	for cpu, times := range stat.CPU {
		// A container may list only its own CPUs, under other numbers.
		if usable.IsSet(int(cpu)) || len(stat.CPU) <= usable.Count() {
			s.idleSeconds[cpu] = times.Idle + times.Iowait
		}
	}
	return s
}
