//go:build !linux

package need

func missingPrivilege() string { return "Linux capabilities" }
