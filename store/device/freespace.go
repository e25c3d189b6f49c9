package device

import "fmt"

// NoSpaceError says that a file cannot get all of its size, because its file system is too full.
type NoSpaceError struct{ Lacks, Free int64 }

func (e *NoSpaceError) Error() string {
	if e.Free >= e.Lacks { // the file system has refused space that it reports as free
		return fmt.Sprintf("it still needs %s, and the free space of its file system is reserved", inWords(e.Lacks))
	}
	return fmt.Sprintf("it still needs %s, and its file system has %s free", inWords(e.Lacks), inWords(e.Free))
}

// inWords returns a size for people.
func inWords(bytes int64) string {
	if bytes < 10<<30 {
		return fmt.Sprintf("%d MiB", (bytes+1<<20-1)>>20)
	}
	return fmt.Sprintf("%.1f GiB", float64(bytes)/(1<<30))
}

// sparse is a Device whose space may be taken by others: see the Space of a file.
type sparse interface {
	Space() (lacks, free int64, on uint64, err error)
}

// Fit returns a NoSpaceError, and the index of a disk, if the file systems of disk files lack the
// space for all of them together.
func Fit(devs []Device) (int, error) {
	used := map[uint64]int64{}
	for i, dev := range devs {
		d, ok := dev.(sparse)
		if !ok {
			continue
		}
		lacks, free, on, err := d.Space()
		if err != nil {
			return i, fmt.Errorf("store: %w", err)
		}
		used[on] += lacks
		if lacks > 0 && used[on] > free {
			return i, &NoSpaceError{lacks, max(0, free-(used[on]-lacks))}
		}
	}
	return -1, nil
}
