//go:build !linux

package offload

func readCPUs() cpuSample { return cpuSample{} }
