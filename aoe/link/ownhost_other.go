//go:build !linux

package link

import "errors"

// OwnHost lets the machine that a port runs on use what the port serves: on Linux only.
type OwnHost struct {
	Instance uint32 // tells the ports of several programs on one interface apart
}

// Renew does nothing here.
func (*OwnHost) Renew(int64) {}

// Err returns why the machine does not reach the port.
func (*OwnHost) Err() error { return errors.New("this needs Linux") }
