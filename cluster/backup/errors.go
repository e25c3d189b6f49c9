package backup

import (
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"clade/cluster/client"
)

// Every failure is of one of three classes:
//
//   - Temporary: it says nothing about the stored data, and Retry repeats the request.
//   - ErrDamaged: there is proof that an object is missing or invalid. Repository.get decides that.
//   - Any other failure, such as a denied request, needs a person and ends the job.
//
// bucket_errors.go translates the replies of S3 servers into these classes.

// errConnection means that the S3 server has not answered, or that its reply broke off.
var errConnection = errors.New("the connection to the S3 server failed")

var errServer = errors.New("the S3 server failed")

// busyError means that a server throttles requests, or is unavailable.
type busyError struct {
	reply      string
	retryAfter time.Duration // 0: the server has not said
}

func (e *busyError) Error() string {
	return fmt.Sprintf("the S3 server is busy or unavailable (%s)", e.reply)
}

// mountErrors are what NFS, SMB and FUSE mounts report while their server is away or has restarted.
var mountErrors = []error{syscall.ESTALE, syscall.ETIMEDOUT, syscall.ENOTCONN, syscall.EAGAIN, syscall.EINTR,
	syscall.EHOSTDOWN, syscall.EHOSTUNREACH, syscall.ENETDOWN, syscall.ENETUNREACH, syscall.ECONNREFUSED,
	syscall.ECONNRESET, syscall.ECONNABORTED}

// Temporary reports whether a request to a repository or to the cluster may succeed if repeated.
func Temporary(err error) bool {
	is := func(target error) bool { return errors.Is(err, target) }
	if err == nil || is(ErrDamaged) || is(client.ErrNoProof) {
		return false
	}
	return storageFault(err) || is(errConnection) || is(errForeign) || errors.As(err, new(*busyError)) ||
		slices.ContainsFunc(mountErrors, is) || client.Temporary(err)
}

// storageFault reports whether a server or a file system has reported a failure of its own. That
// is how both an outage and a bad sector look.
func storageFault(err error) bool { return errors.Is(err, errServer) || errors.Is(err, syscall.EIO) }

func damaged(name string, cause error) error {
	return fmt.Errorf("object %s is %w: %w", name, ErrDamaged, cause)
}
