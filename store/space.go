package store

import (
	"cmp"
	"fmt"
	"slices"

	"clade/raid"
)

// space knows which regions of a disk are allocated, and the jobs that create or wipe shards.
type space struct {
	super *super
	vols  *volumes
	jobs  []*freshJob // under way, the oldest first
	long  *longWriter
}

// find returns the job that makes or wipes a volume's shards, or nil.
func (s *space) find(vol raid.VolumeID, wipe bool) *freshJob {
	for _, job := range s.jobs {
		if job.vol == vol && job.wipe == wipe {
			return job
		}
	}
	return nil
}

// cancel cancels a job because the volume is gone, or another owner or stream has begun. If a shard
// is half wiped, Raft says S = 0 for the disk, which has called itself damaged: it is wiped again
// before it counts.
func (s *space) cancel(vol raid.VolumeID, wipe bool) {
	s.jobs = slices.DeleteFunc(s.jobs, func(job *freshJob) bool { return job.vol == vol && job.wipe == wipe })
}

// allot returns the entry that gives a volume further shards, in regions that are free.
func (s *space) allot(id raid.VolumeID, refs []raid.ShardRef) (entry, error) {
	e := entry{kind: entryShards, vol: id}
	volumes := 0
	if s.vols.find(id) == nil {
		volumes = 1
	}
	if !s.stateFits(volumes, len(refs)) {
		return e, s.errState(id)
	}
	free := freeChunks{runs: s.freeRuns()}
	for _, ref := range refs {
		if ref.Regions == 0 {
			return e, fmt.Errorf("disk %d: volume %d extent %d has a shard of nothing", s.super.Disk, id, ref.Extent)
		}
		sh := shard{ShardRef: ref}
		if !free.takeContiguous(&sh) && (s.super.version < formatBlank || !free.takeScattered(&sh)) {
			return e, fmt.Errorf("disk %d has no space for %d MiB of volume %d extent %d",
				s.super.Disk, ref.Regions, id, ref.Extent)
		}
		e.shards = append(e.shards, sh)
	}
	piecesBytes := shardsBytes(e.shards) - shardStateBytes*len(refs)
	if !s.stateFits(volumes, len(refs)+(piecesBytes+shardStateBytes-1)/shardStateBytes) {
		return e, s.errState(id)
	}
	return e, nil
}

// freeChunks gives free chunks to shards.
type freeChunks struct {
	runs  []run  // ascending
	n     uint32 // a shard with this many regions
	from  int    // fits in no run before this one
	first int    // no run before this one has a chunk left
}

// takeContiguous gives a shard neighbouring chunks, if there are enough.
func (f *freeChunks) takeContiguous(s *shard) bool {
	if s.Regions < f.n {
		f.from = 0
	}
	f.n = s.Regions
	for ; f.from < len(f.runs); f.from++ {
		if r := &f.runs[f.from]; r.n >= uint64(s.Regions) {
			s.take(0, r.at)
			r.at, r.n = r.at+uint64(s.Regions), r.n-uint64(s.Regions)
			return true
		}
	}
	return false
}

// takeScattered gives a shard the first chunks that are free, in pieces. If it returns false, it
// may have taken some.
func (f *freeChunks) takeScattered(s *shard) bool {
	for region := uint32(0); f.first < len(f.runs); f.first++ {
		r := &f.runs[f.first]
		if r.n == 0 {
			continue
		}
		n := uint32(min(r.n, uint64(s.Regions-region)))
		s.take(region, r.at)
		r.at, r.n = r.at+uint64(n), r.n-uint64(n)
		region += n
		if region == s.Regions {
			return len(s.pieces) <= piecesMax
		}
	}
	return false
}

// Bytes that a volume, a shard, and a record of one block take in a checkpoint's image
// (encodeImage). Further blocks of a record take less.
const (
	volumeStateBytes = 82
	recordStateBytes = 40
)

// stateFits reports whether an image has space for that many more volumes and shards, besides all
// records that the journal can hold.
func (s *space) stateFits(volumes, shards int) bool {
	return s.stateBytes(volumes, shards) <= s.super.imageBytes
}

// stateBytes returns the largest possible length of an image with that many more volumes and
// shards.
func (s *space) stateBytes(volumes, shards int) uint64 {
	volumes += len(s.vols.all)
	n := uint64(imageHeaderBytes) + uint64(shards)*shardStateBytes
	for _, v := range s.vols.all {
		n += uint64(shardsBytes(v.shards))
	}
	for _, job := range s.jobs {
		if !job.wipe {
			volumes, n = volumes+1, n+uint64(shardsBytes(job.shards))
		}
	}
	if s.super.version >= formatBlank {
		n += chunkSetBytes(s.super.regions)
	}
	return n + uint64(volumes)*volumeStateBytes + s.super.journalBytes/pageBytes*recordStateBytes
}

func (s *space) errState(id raid.VolumeID) error {
	return fmt.Errorf("disk %d has no space for volume %d: "+
		"a checkpoint of its %d volumes and all their shards would be larger than %d bytes",
		s.super.Disk, id, len(s.vols.all), s.super.imageBytes)
}

// run is a range of free chunks.
type run struct{ at, n uint64 }

// allocated returns the chunks of all shards, lowest first.
func (s *space) allocated() (out []run) {
	for _, v := range s.vols.all {
		for i := range v.shards {
			out = v.shards[i].runs(out)
		}
	}
	for _, job := range s.jobs {
		if !job.wipe {
			for i := range job.shards {
				out = job.shards[i].runs(out)
			}
		}
	}
	slices.SortFunc(out, func(a, b run) int { return cmp.Compare(a.at, b.at) })
	return out
}

// freeRuns returns the chunks that a new shard may have, lowest first.
func (s *space) freeRuns() []run { return s.long.allocatable(s.unused()) }

// unused returns the chunks of no shard.
func (s *space) unused() (out []run) {
	at := uint64(0)
	for _, x := range s.allocated() {
		if x.at > at {
			out = append(out, run{at, x.at - at})
		}
		at = max(at, x.at+x.n)
	}
	if at < s.super.regions {
		out = append(out, run{at, s.super.regions - at})
	}
	return out
}
