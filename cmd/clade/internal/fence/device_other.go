//go:build !linux

package fence

import "errors"

func openDevice(string) (namespace, string, error) {
	return nil, "", errors.New("via=reservation needs Linux")
}

func useOfDevices(...string) deviceUse { return useUnknown }
