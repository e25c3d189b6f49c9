//go:build !linux

package node

import (
	"io"
	"log/slog"

	"github.com/spf13/cobra"

	"clade/cluster/daemon"
	"clade/cmd/clade/internal/cli"
)

// The program runs no node on other systems than Linux. This is what the other files of the package need to build there.

// OpenAdmin opens no admin API here.
var OpenAdmin = func(*daemon.Runtime) (io.Closer, error) { return nil, cli.ErrLinux }

func (f *nodeFlags) detects(*cobra.Command) bool { return false }

func (f *nodeFlags) find(*cobra.Command, string, string, *uint) error { return cli.ErrLinux }

func (f *nodeFlags) undo(*cobra.Command) error { return cli.ErrLinux }

type heap struct{}

func (heap) hold() {}

func prepareHeap(int64, *slog.Logger) heap { return heap{} }

func bePatient(<-chan struct{}, *slog.Logger) {}

func asOwnerOf(_ string, do func()) { do() }
