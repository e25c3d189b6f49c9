// Package logind lets a container follow the shutdown of its machine, through systemd-logind.
//
// Start with logind.go.
package logind

import (
	"context"
	"errors"
	"math"
	"os"
	"slices"
	"time"

	"github.com/godbus/dbus/v5"
)

// BusVariable is the environment variable with the path of the machine's system bus socket.
const BusVariable = "CLADE_HOST_BUS"

const (
	service   = "org.freedesktop.login1"
	object    = "/org/freedesktop/login1"
	manager   = service + ".Manager"
	answerMax = 5 * time.Second
)

// Configured reports whether BusVariable is set.
func Configured() bool { return os.Getenv(BusVariable) != "" }

// connect returns a connection that is closed when ctx ends.
func connect(ctx context.Context) (*dbus.Conn, error) {
	if !Configured() {
		return nil, errors.New(BusVariable + " is not set")
	}
	return dbus.Connect("unix:path="+dbus.EscapeBusAddressValue(os.Getenv(BusVariable)), dbus.WithContext(ctx))
}

func call(ctx context.Context, result any, method string, args ...any) error {
	ctx, cancel := context.WithTimeout(ctx, answerMax)
	defer cancel()
	conn, err := connect(ctx)
	if err != nil {
		return err
	}
	return conn.Object(service, object).CallWithContext(ctx, method, 0, args...).Store(result)
}

// ShuttingDown reports whether logind confirms that a shutdown has begun.
func ShuttingDown(ctx context.Context) bool { return confirms(ctx, true) }

// confirms is false if logind does not answer, which happens late in a shutdown.
func confirms(ctx context.Context, shuttingDown bool) bool {
	var preparing bool
	err := call(ctx, &preparing, "org.freedesktop.DBus.Properties.Get", manager, "PreparingForShutdown")
	return err == nil && preparing == shuttingDown
}

type inhibitor struct {
	What, Who, Why, Mode string
	UID, PID             uint32
}

// Delays says what delays a shutdown of the machine.
type Delays struct {
	Kubelet bool          // its graceful node shutdown is in effect
	Limit   time.Duration // logind's InhibitDelayMaxSec; read only if Kubelet is false
}

// DefaultLimit is Delays.Limit if nothing has changed it.
const DefaultLimit = 5 * time.Second

// ReadDelays asks logind.
func ReadDelays(ctx context.Context) (Delays, error) {
	var all []inhibitor
	if err := call(ctx, &all, manager+".ListInhibitors"); err != nil {
		return Delays{}, err
	}
	if slices.ContainsFunc(all, func(i inhibitor) bool { return i.Who == "kubelet" && i.What == "shutdown" }) {
		return Delays{Kubelet: true}, nil
	}
	var limitUs uint64
	err := call(ctx, &limitUs, "org.freedesktop.DBus.Properties.Get", manager, "InhibitDelayMaxUSec")
	return Delays{Limit: time.Duration(min(limitUs, math.MaxInt64/1000)) * time.Microsecond}, err
}

// Watch calls changed when a shutdown begins or is canceled, until ctx or the connection ends. The
// shutdown waits for changed to return, for up to logind's InhibitDelayMaxSec.
func Watch(ctx context.Context, why string, changed func(shuttingDown bool)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	conn, err := connect(ctx)
	if err != nil {
		return err
	}
	signals := make(chan *dbus.Signal, 4)
	conn.Signal(signals)
	err = conn.AddMatchSignal(dbus.WithMatchSender(service), dbus.WithMatchMember("PrepareForShutdown"))
	if err != nil {
		return err
	}
	// Any user can send a signal, so the state is always read from logind.
	await := func(wanted bool) error {
		for !confirms(ctx, wanted) {
			if _, open := <-signals; !open {
				return dbus.ErrClosed
			}
		}
		changed(wanted)
		return nil
	}
	for {
		var fd dbus.UnixFD
		if err := call(ctx, &fd, manager+".Inhibit", "shutdown", "clade", why, "delay"); err != nil {
			return err
		}
		lock := os.NewFile(uintptr(fd), "inhibitor lock")
		if err := errors.Join(await(true), lock.Close()); err != nil {
			return err
		}
		if err := await(false); err != nil {
			return err
		}
	}
}
