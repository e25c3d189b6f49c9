package poll

import (
	"context"
	"errors"
	"os"
)

// Lock calls lock, which sleeps in the kernel's queue for a file's lock. Unlike polling, that
// takes no CPU time from the holder. After a failure, Lock closes the file.
func Lock(ctx context.Context, f *os.File, lock func(fd uintptr) error) error {
	locked := make(chan error, 1)
	go func() { locked <- lock(f.Fd()) }()
	select {
	case err := <-locked:
		if err != nil {
			_ = f.Close() // nothing was written
		}
		return err
	case <-ctx.Done():
		go func() { // the system call cannot be interrupted
			_ = errors.Join(<-locked, f.Close()) // nobody waits for the result
		}()
		return context.Cause(ctx)
	}
}
