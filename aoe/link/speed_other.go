//go:build !linux

package link

// SpeedMbit returns the speed that an interface has negotiated, in Mbit/s; 0: unknown. Only Linux
// reports it.
func SpeedMbit(string) int { return 0 }
