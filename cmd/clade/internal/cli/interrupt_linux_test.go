package cli

import (
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestInterrupts(t *testing.T) {
	const variable = "CLADE_TEST_INTERRUPT"
	interrupt := func() { _ = syscall.Kill(os.Getpid(), syscall.SIGINT) }
	switch os.Getenv(variable) {
	case "waiting":
		signalGrace = time.Hour
		defer SayIfInterrupted(os.Stderr, "It continues.")()
		SayIfInterrupted(os.Stderr, "This step has ended.")()
		defer SayIfInterrupted(os.Stderr, "")()
		interrupt()
		time.Sleep(time.Minute)
		return
	case "interruptible":
		signalGrace = time.Hour
		ctx, stop := Interruptible(t.Context())
		done := SayIfInterrupted(os.Stderr, "It continues.")
		interrupt()
		<-ctx.Done()
		done()
		stop()
		interrupt() // as timeout(1) does
		time.Sleep(20 * time.Millisecond)
		fmt.Println("cleaned up")
		return
	}
	_, stop := signal.NotifyContext(t.Context(), os.Interrupt) // children inherit an ignored signal
	defer stop()
	for mode, want := range map[string]string{
		"waiting":       "signal: interrupt \nclade: interrupted\nIt continues.\n",
		"interruptible": "<nil> cleaned up\n",
	} {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestInterrupts$")
		child.Env = append(os.Environ(), variable+"="+mode)
		out, err := child.CombinedOutput()
		if got := fmt.Sprintf("%v %s", err, out); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %q, want %q", mode, got, want)
		}
	}
}
