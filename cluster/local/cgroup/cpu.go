package cgroup

import (
	"io/fs"
	"path"
	"strconv"
	"strings"
)

// CPUQuota is the CPU limit of one control group, with the totals of all processes in it.
type CPUQuota struct {
	Cores            float64
	UsedSeconds      float64 // 0 if cgroup v1 accounts for CPU time in another hierarchy
	Periods          float64
	ThrottledPeriods float64 // in which the quota was used up
}

// CPUDirs returns the directories of this process's control group and of its visible ancestors.
func CPUDirs(root fs.FS) []string { return cgroupDirs(root, "cpu") }

// CPUQuotas returns the quotas of those directories that have one.
func CPUQuotas(root fs.FS, dirs []string) map[string]CPUQuota {
	quotas := map[string]CPUQuota{}
	for _, dir := range dirs {
		read := func(name string) []string { return readLines(root, path.Join(dir, name)) }
		quota, period, isV2 := strings.Cut(read("cpu.max")[0], " ")
		if !isV2 {
			quota, period = read("cpu.cfs_quota_us")[0], read("cpu.cfs_period_us")[0]
		}
		if number(quota) <= 0 || number(period) <= 0 { // "max" or -1
			continue
		}
		stat := map[string]float64{}
		for _, line := range read("cpu.stat") {
			key, value, _ := strings.Cut(line, " ")
			stat[key] = number(value)
		}
		used := stat["usage_usec"] / 1e6
		if !isV2 {
			used = number(read("cpuacct.usage")[0]) / 1e9
		}
		quotas[dir] = CPUQuota{number(quota) / number(period), used, stat["nr_periods"], stat["nr_throttled"]}
	}
	return quotas
}

// number returns 0 for text that is no number.
func number(text string) float64 {
	n, _ := strconv.ParseFloat(text, 64)
	return n
}
