package config

import "golang.org/x/sys/unix"

// machineBytes returns how much memory the machine has; 0: it does not say.
func machineBytes() uint64 {
	var info unix.Sysinfo_t
	if unix.Sysinfo(&info) != nil {
		return 0
	}
	return info.Totalram * uint64(info.Unit)
}

func dataLimitBytes() uint64 {
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_DATA, &limit) != nil {
		return unix.RLIM_INFINITY
	}
	return limit.Cur
}
