// Command agnhost has the subcommands of Kubernetes' test program of that name that the storage
// suite uses. The complete program does not compile with the sidecars' version of gRPC.
package main

import (
	"os"

	"github.com/spf13/cobra"
	"k8s.io/kubernetes/test/images/agnhost/mounttest"
	"k8s.io/kubernetes/test/images/agnhost/pause"
)

func main() {
	cmd := &cobra.Command{Use: "agnhost"}
	cmd.AddCommand(mounttest.CmdMounttest, pause.CmdPause)
	if cmd.Execute() != nil {
		os.Exit(1)
	}
}
