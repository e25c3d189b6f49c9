package cgroup

import (
	"maps"
	"testing"
	"testing/fstest"
)

func TestTheCPUQuotaOfAnAncestorIsFound(t *testing.T) {
	for version, files := range map[string]map[string]string{
		"v2": {
			"proc/self/cgroup":      "0::/slice/unit",
			"proc/self/mountinfo":   "30 24 0:26 / /cg rw - cgroup2 cgroup2 rw",
			"cg/slice/unit/cpu.max": "max 100000",
			"cg/slice/cpu.max":      "150000 100000",
			"cg/slice/cpu.stat":     "usage_usec 7000000\nnr_periods 90\nnr_throttled 30",
		},
		"v1": {
			"proc/self/cgroup":                "4:cpu,cpuacct:/slice/unit\n3:cpuset:/other",
			"proc/self/mountinfo":             "31 24 0:27 / /cg rw - cgroup cgroup rw,cpu,cpuacct",
			"cg/slice/unit/cpu.cfs_quota_us":  "-1",
			"cg/slice/unit/cpu.cfs_period_us": "100000",
			"cg/slice/cpu.cfs_quota_us":       "75000",
			"cg/slice/cpu.cfs_period_us":      "50000",
			"cg/slice/cpu.stat":               "nr_periods 90\nnr_throttled 30",
			"cg/slice/cpuacct.usage":          "7000000000",
		},
	} {
		root := fstest.MapFS{}
		for name, text := range files {
			root[name] = &fstest.MapFile{Data: []byte(text + "\n")}
		}
		want := map[string]CPUQuota{"/cg/slice": {1.5, 7, 90, 30}}
		if got := CPUQuotas(root, CPUDirs(root)); !maps.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", version, got, want)
		}
	}
}
