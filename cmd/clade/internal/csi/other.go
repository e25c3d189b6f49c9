//go:build !linux

package csi

import "github.com/spf13/cobra"

// NewCommand returns the command without what it does on Linux.
func NewCommand() *cobra.Command {
	return &cobra.Command{Use: "csi", Short: "Run the CSI plugin for Kubernetes and Nomad"}
}
