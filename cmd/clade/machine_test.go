package main

import (
	"os"

	"clade/cluster/config"
)

// The nodes of these tests play machines of their own, whatever the firmware of this one says.
func init() {
	if err := os.Setenv(config.MachineVariable, ""); err != nil {
		panic(err)
	}
}
