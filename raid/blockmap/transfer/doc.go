// Package transfer is the form in which a snapshot leaves a cluster: a stream of bytes that fits through a pipe, and into a file.
//
//	header  magic "CLADESND" [8]byte, version u32 = 1, flags u32 = 0
//	        from u64, name [64]byte
//	        id   [16]byte   the snapshot's, the same in all copies
//	        base [16]byte   the older one that the receiver has; 0: it needs none
//	        size u64        of the volume, in bytes
//	        time u64        ms since 1970
//	        sum  u32        CRC32C of all before
//	record  offset u64, length u32
//	        sum  u32        CRC32C of the sum before this one, of both numbers, and of the data, which follow. So no record can be missing
//	end     offset 1<<64 - 1, length 0    sum  u32        then the XXH3-128 of all before
//	        length is 1<<31 | 1 if the volume is strict
//
// Numbers are little-endian. Records come by rising offset and do not overlap. What none of them covers is as in the base, or zeros if there is none.
// The top bit of a length says that the bytes are zeros; then no data follow. from is where an interrupted copy is taken up: what lies before it is
// left out.
package transfer
