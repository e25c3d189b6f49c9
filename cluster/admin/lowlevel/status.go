package lowlevel

import "net/url"

// StatusOf returns the path of a status that lists only the volumes with these names, addresses,
// slots, serial numbers or ids. Without any, and from older nodes, the status lists all volumes.
func StatusOf(volumes ...string) string {
	if len(volumes) == 0 {
		return PathStatus
	}
	return PathStatus + "?" + url.Values{"volume": volumes}.Encode()
}
