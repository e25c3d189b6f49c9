// Package store is one disk: a file or a block device that holds shards of volumes, with a journal that makes accepted writes durable and a
// checksum for every block. It implements the disk's side of the protocol, A.3 in docs/dev/protocol.md: which requests of a volume's owner a disk
// accepts, and how it answers. It does not know nodes, networks or Raft, and never decides by itself what data are valid.
//
// Read step.go first, which executes requests, then disk.go and journal.go. Files and block devices
// are in package device.
//
//	journal     journal.go, entry.go, record.go, overlay.go, quota.go, quotashares.go, syncjob.go
//	write-back  background.go, writeback.go, checkpoints.go, resync.go, resyncprogress.go
//	hard disks  harddisk.go, parking.go, replaybudget.go
//	overload    pacing.go, replaycost.go, speed.go, readqueue.go
//	write once  longwrites.go, regionmove.go, freechunks.go
//	reads       read.go, asyncread.go, checksums.go, page.go, pageloads.go, regionscan.go
//	allocation  volume.go, volumeset.go, shards.go, shard.go, shardinit.go, space.go, blank.go,
//	            capacity.go
//	format      super.go, format.go, convert.go, mirror.go, insynclist.go, metadatabackup.go
//	recovery    open.go, journalsearch.go, replaymemory.go, check.go, salvage.go, survey.go
//	power cuts  peeracks.go, recentwrites.go, verifyrecent.go, appendix.go, lostcheckpoints.go
//	identity    signature.go, partitions.go, multipath.go
//	blocking    nonblocking.go says which callers may wait for the device
//
// A Disk has no goroutine and no clock. Step takes requests. BeginSync forms a group of the journal from what they have logged and returns a
// SyncJob that writes it; EndSync returns the answers that had to wait until that was durable. Background applies, checkpoints and trims in
// bounded pieces. The same device contents and calls give the same results.
//
// Only a SyncJob may run in another goroutine; records are written in place that way while the disk
// goes on (writeback.go). Waking a goroutine takes about as long as many devices take to write, so
// there are two ways without: Start lets the kernel write the group and ring an eventfd at the end,
// if the device bypasses the page cache; and a group that is Quick, on a disk in memory, is run at
// once. Everything else, and what the kernel gives back because it would block, goes to a goroutine
// that may block.
//
// Writing a group makes that group durable and nothing else. Blocks and checksums that are written in place stay in the device's cache until a
// checkpoint syncs them. If a power cut takes them, recovery writes them again from the journal since the last checkpoint.
//
// # Format, versions 2 to 4 (all integers little-endian, all checksums CRC32C but one)
//
//	   0  superblock A   4 KiB
//	4096  superblock B   4 KiB    written alternately, unless one is corrupt; the valid one with the larger seq counts, if its image is valid
//	8192  image A        imageBytes: the state of all volumes as of a checkpoint; behind it, what
//	                            resyncs have filled (resyncprogress.go), and at its end a
//	                            backup of the cluster metadata (metadatabackup.go)
//	      image B        imageBytes
//	      journal        journalBytes, circular
//	      pages          two copies of 4 KiB per region, written alternately
//	      data           1 MiB per region; such a place is a chunk, and has two pages of its own
//	      mirrors        copies of superblock and image, in the room that is left before and behind the data (mirror.go); beside them a page for
//	                     marks, which show that two devices are the same storage (multipath.go)
//
// Superblock; the rest of its 4 KiB is zero:
//
//	 0  magic "CLADEDSK"          60  attachGen u64        108  image u32: which copy
//	 8  crc u32 of 12..4095       68  deviceBytes u64      112  image length u32
//	12  format version u32        76  imageBytes u64       116  image crc u32
//	16  seq u64                   84  journalBytes u64     120  tail: offset in the journal u64
//	24  cluster [16]              92  regions u64          128  tail: lsn u64
//	40  uuid [16]                100  incarnation u64      136  tail: crc of the group before u32
//	56  disk u32                                           140  appendix: offset, length, crc u32
//
// Group, at a multiple of 4 KiB in the journal, never across its end: the meta part, which is a header and entries, padded with
// zeros to 4 KiB; then the blocks, 4 KiB each, whose CRC32C the entries carry. A group that does not fit before the end of the
// journal begins at its start. Header of 64 bytes:
//
//	0  magic "CLGR"              24  incarnation u64       44  meta bytes without padding u32
//	4  crc u32 of the meta part  32  lsn u64               48  blocks u32
//	   from 8 on                 40  crc of the group      52  seq of the older checkpoint u32
//	8  uuid [16]                     before u32            56  XXH3 of the blocks, each seeded
//	                                                           by that of those before it; 0: not known
//
// Format writes a mark at every 8 MiB of the journal: a page with the magic "CLJM", and the uuid at
// offset 8. Groups overwrite the marks, and older releases ignore them.
//
// Page:
//
//	0  magic "CLPG"              16  volume u64            40  rseq u64
//	4  crc u32 of 8..4095        24  extent u32            48  written [32]: a bit per block; 0: zeros
//	8  version u64               28  generation u64        80  stamp u64: seq of the superblock that its
//	                             36  region u32                checkpoint was to end with
//	                                                       88  crc u32 of 8..87
//	                                                       92  crc [256]u32
//	                                                     1116  lost [32]: a bit per block that went with a former page
//
// Of two valid copies with the right identity the one with the larger version counts. Only an unfinished checkpoint tears a copy. Its first
// sector, which a power cut does not tear, then says which checkpoint that was, and the journal still has what it covers.
//
// Version 3 differs in what an image says of shards. The regions of a shard may lie in several runs of neighbouring chunks: the 16 upper bits of the shard's
// first chunk are then the number of further runs, and for each follow its first region u32 and the chunk of that u64. And a region that was never written is
// blank: its chunk's pages count for nothing, and it reads as zeros. So shards are made and emptied without writing pages. Behind the volumes an image has a
// length u32, and the set of chunks of blank regions (blank.go). Journal entries are the same; those that make or empty shards make their regions blank.
//
// Version 4 differs in the journal. Of a record, long runs of blocks may lie in a free chunk, each
// block at the place that it has in its region (longwrites.go). Such a record has an entry of its
// own kind, which ends with a count u32 and for each run: its first block in the record u32, their
// number u32, the chunk u64, and the XXH3 of the blocks u64. Neither the header's number of blocks
// nor its hash counts them. When a chunk has come to hold a whole region, that moves there: images
// show it.
//
// New disks have version 2, which every release reads. Their node converts them when no node goes back to a release that cannot read them (convert.go).
//
// Partitioning tools overwrite the beginning of a disk, and with it both superblocks. They are then restored from a mirror, or on disks that
// were only used by releases without mirrors, from the images and the journal (salvage.go).
//
// # Rules
//
//	S1  At most one group is not synced. So an invalid group with a valid later one is damage, not a torn tail.
//	S2  An answer leaves only when the group that holds its effect is durable.
//	S3  A block is written in place only when its record is at or below the durable commit point (I5, B: C25). It is left out only if a later
//	    record, for which the same is true, overwrites it.
//	S4  Journal space is freed only after a checkpoint: data, pages, then image and superblock are durable (B: C16). Under load a checkpoint
//	    runs beside several groups, with syncs of its own (checkpoints.go).
//	S5  A page is written to the copy that does not hold its newest durable version.
//	S6  An empty or lost page is damage, never zeros (B: C27). If one copy of a page is lost, not torn, the page is lost, because the other copy
//	    may be the older one.
//	S7  After a failed write or sync the disk is not used again until it has been opened anew: the kernel may have dropped the data, and a
//	    second sync would report success. The disk answers NackGone to everything.
//	S8  Journal space is reserved before anything is logged. The quotas that owners were told add up to less than the journal can hold back,
//	    whatever volumes came and went (quota.go, B: L4, L12). Within an epoch, a quota falls
//	    only after the owner has confirmed the lower value (quotashares.go, A10).
//	S9  Before a Wipe overwrites or drops the first page, the volume is durably marked as damaged; the Wipe's own entry ends that.
//	S10 All groups after a checkpoint belong to the same life of the disk, that is the time between two openings: a life begins with a
//	    checkpoint before it appends anything.
//	S11 An idle disk appends an empty group, which proves that the group before it was durable.
//	S12 While records are written in place, nothing changes the set of them or their places, and no answer is read from there. Requests that
//	    would do so wait (B: C14).
//	S13 A Read that is left to the device is answered as of what is committed when it is executed (asyncread.go).
//	S14 A checksum shows that a block was written once, not which version it is. So blocks that were read while they were being overwritten
//	    are not used, and each group also has a hash of another kind (B: C33).
//
//	S15 A checkpoint calls a region blank if it was blank both when the checkpoint's group was formed, and when that was durable with its Fills in place.
//	    Otherwise it would forget those Fills, or follow a deletion that may never become durable. All other regions have their pages by then.
//	S16 The first page of a region is written to both places, which may have pages of the chunk's former use.
//	S17 Between the last checkpoint of one version and the first two of the next there is no group: a former release either finds everything or no disk.
//
//	S18 A long write goes only to a chunk that neither checkpoint on the disk names, nor anything since. Recovery may use either checkpoint, and writes to all
//	    chunks that it names. For the same reason a new shard does not get a chunk that a region
//	    has left since (freechunks.go).
//	S19 A place in such a chunk is written once until the region has moved there. Then versions that are in the journal may overwrite it, but
//	    only after a later group has proved that the group of the long write was durable. Otherwise that group would look torn. A checkpoint is no
//	    such proof, as it may rot.
//	S20 A group whose long writes are not as its hashes say is torn if it is the last one. If not, the region has changed since, and the journal has that, or the
//	    blocks are damaged.
//	S21 A region moves when the journal has a live version of each of its blocks, and none that may yet be undone; not while a void one may be on its way.
//	    One of them must lie in the new chunk: its record makes checkpoints name the chunk until the move has ended.
//	S22 Recovery moves nothing. It writes what the journal names to the chunks that the checkpoint knows, so it can be interrupted and begin again.
//
//	S23 A parked record is not written in place until a durable group has released it. So it has
//	    torn no block and no page, and recovery leaves it in the journal. Recovery writes all
//	    other committed records (parking.go).
//	S24 A page that was read in the background is used only if no page that was written meanwhile
//	    has left the cache.
//	S25 A drive may ignore flushes, and so break all of these rules. Open then finds what is
//	    missing, or calls the volumes damaged (docs/dev/power-cuts.md).
//	S26 Groups follow each other without gaps, except before the journal's end. So no later group
//	    lies beyond an older one, or beyond a mark of Format (journalsearch.go).
//
// # Long work
//
// Long work is done in pieces: pages of shards are read, and in version 2 also made, 4 MiB at a time, 8 MiB within a Step; 1024 blocks are applied at a time;
// checkpoints under load run between groups. One call can take longer: when the journal is full of records that are not committed, they are
// copied forward once the oldest lies back more than a quarter of the journal. That goes in steps of 1/32 of the journal, each with its sync,
// and at most as much as quotas allow, 5/16 of the journal: 11 syncs and 320 MiB for a journal of 1 GiB, once for each quarter of a journal
// that other volumes write.
//
// # What a disk cannot notice
//
// If the very last group of the journal does not fit its checksum, it counts as torn by a power cut, so nobody was answered. But it may have
// been durable and have become corrupt since; then what it acknowledged is lost silently. A later group or a checkpoint tells the two apart.
// On an idle disk S11 provides one after half a second (a node calls Background every 50 ms). What remains is corruption of what was written in the last
// moments before a power cut or kill; the other disks' reports show that (B: C15). A page that cannot be read where the next group would begin
// may be that group, so the disk calls itself damaged. An unreadable page elsewhere in the free part of the journal does no harm.
package store
