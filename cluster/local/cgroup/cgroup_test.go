package cgroup

import (
	"math"
	"testing"
	"testing/fstest"
)

func TestCgroupLimits(t *testing.T) {
	const (
		v2        = "30 24 0:26 / /cg rw shared:4 - cgroup2 cgroup2 rw\n"
		v1        = "31 24 0:27 / /cg/memory rw - cgroup cgroup rw,cpu,memory\n"
		container = "31 24 0:27 /docker/x /cg rw - cgroup cgroup rw,memory\n"
		unlimited = "9223372036854771712"
	)
	type files = map[string]string
	for name, c := range map[string]struct {
		mounts, groups string
		files          files
		want           uint64
	}{
		"no control groups": {"", "", nil, math.MaxUint64},
		"no limit":          {v2, "0::/a", files{"a/memory.max": "max", "b/memory.max": "1"}, math.MaxUint64},
		"unit":              {v2, "0::/a/b:c", files{"a/b:c/memory.max": "5", "a/memory.max": "7"}, 5},
		"slice":             {v2, "0::/a/b", files{"a/b/memory.max": "max", "a/memory.max": "7"}, 7},
		"MemoryHigh":        {v2, "0::/a", files{"a/memory.max": "5", "a/memory.high": "4"}, 4},
		"v2 container":      {v2, "0::/", files{"memory.max": "3"}, 3},
		"outside the mount": {v2, "0::/../a", files{"memory.max": "3", "a/memory.max": "1"}, 3},
		"v1 beside v2": {v2 + v1, "4:cpu,memory:/a/b\n2:pids:/c\n0::/",
			files{"memory/a/b/memory.limit_in_bytes": unlimited, "memory/a/memory.limit_in_bytes": "6"}, 6},
		"v1 container":        {container, "4:memory:/docker/x", files{"memory.limit_in_bytes": "8"}, 8},
		"unit in a container": {container, "4:memory:/docker/x/a", files{"a/memory.limit_in_bytes": "2"}, 2},
		"hidden ancestor": {container, "4:memory:/docker/x",
			files{"memory.limit_in_bytes": unlimited, "memory.stat": "rss 1\nhierarchical_memory_limit 9"}, 9},
	} {
		root := fstest.MapFS{
			"proc/self/mountinfo": {Data: []byte(c.mounts)},
			"proc/self/cgroup":    {Data: []byte(c.groups + "\n")},
		}
		for file, text := range c.files {
			root["cg/"+file] = &fstest.MapFile{Data: []byte(text + "\n")}
		}
		if got := MemoryBytes(root); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}
