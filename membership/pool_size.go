package membership

import "clade/raid"

// One rule, lacksMiB, says whether a pool is large enough. A pool grows if it is not, and shrinks
// to the fewest parts that are. Owners apply the rule; State.Apply does not depend on it.

// PoolUse is what a volume's owner knows about the use of its pool.
type PoolUse struct {
	FreeBytes uint64
	Unbounded bool // the volume may need more space than its size, for example for snapshots
	Borrowed  bool // optional work may have enlarged the pool since hosts last needed more space
}

// UnboundedMiB is more than any pool can get.
const UnboundedMiB = 1 << 40

// reserveLeastBytes is what a small pool keeps free for the writes that are in flight.
const reserveLeastBytes = 512 << 10

// lacksMiB returns by how much the volume's pool, or its first parts, should grow at most.
func (v *Volume) lacksMiB(p *Pool, use PoolUse) uint64 {
	switch {
	case !p.Low(use.FreeBytes):
		return 0
	case use.Unbounded:
		return UnboundedMiB
	}
	return v.fullyWrittenMiB() - min(v.fullyWrittenMiB(), p.Parts[len(p.Parts)-1]/blocksPerMiB)
}

// PoolLacksMiB returns by how much the pool should grow at most; 0: it is large enough.
func (v *Volume) PoolLacksMiB(use PoolUse) uint64 { return v.lacksMiB(v.Pool, use) }

// firstParts returns the pool without its later parts, and how it would be used. ok is false if it
// would be too small. A thick-provisioned volume keeps the space that it needs without snapshots.
func (v *Volume) firstParts(parts int, use PoolUse) (rest *Pool, restUse PoolUse, ok bool) {
	p := v.Pool
	rest, end := &Pool{Home: p.Home, Parts: p.Parts[:parts]}, p.Parts[parts-1]
	use.FreeBytes -= min(use.FreeBytes, (p.Parts[len(p.Parts)-1]-end)*raid.BlockBytes)
	reserved := v.Thin() || end/blocksPerMiB >= v.fullyWrittenMiB()
	return rest, use, reserved && use.FreeBytes >= reserveLeastBytes
}

// PartsNeeded returns how many parts the pool should keep. It keeps 50% more free space than
// necessary, so that it does not alternate between growing and shrinking. That margin does not
// apply to borrowed space, because the pool may have had no margin before.
func (v *Volume) PartsNeeded(use PoolUse) int {
	for n := 1; n < len(v.Pool.Parts); n++ {
		rest, restUse, ok := v.firstParts(n, use)
		if !use.Borrowed {
			restUse.FreeBytes = restUse.FreeBytes / 3 * 2
		}
		if ok && v.lacksMiB(rest, restUse) == 0 {
			return n
		}
	}
	return len(v.Pool.Parts)
}

// FitsInParts reports whether the pool could do with its first parts if another volume needed the
// rest. Then a sixteenth of free space suffices, just enough not to be short of space itself.
func (v *Volume) FitsInParts(parts int, use PoolUse) bool {
	rest, use, ok := v.firstParts(parts, use)
	return ok && (v.lacksMiB(rest, use) == 0 || use.FreeBytes >= rest.MiB()<<20/16+reserveLeastBytes)
}
