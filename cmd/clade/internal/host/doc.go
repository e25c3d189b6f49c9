// Package host has the commands that set up this host for the kernel's AoE driver, and check it. Those that make hosts known to a cluster are in ctl.
package host

const short = "Make hosts known to the cluster; set up this host for the kernel's AoE driver"
