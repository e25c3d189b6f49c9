//go:build !linux

package san

import "errors"

func watchFailovers(func(ifindex int)) (stop func(), err error) { return nil, errors.ErrUnsupported }
