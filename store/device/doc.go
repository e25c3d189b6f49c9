// Package device does the I/O of a disk: regular files and block devices, with direct I/O, Linux
// native AIO and memory mapping where they help. It knows nothing of the on-disk format, which
// belongs to package store.
//
// Read device.go first: it defines Device and the optional interfaces through which a device offers
// faster paths. file.go implements them on Linux, with aiowrite.go and submitter.go (journal
// writes), aioscatter.go (write-back), aioread.go and mmap.go. fallback.go reports which of them a
// device lacks. stack.go finds out whether two paths share storage, and freespace.go whether a
// sparse file can be filled. fault.go and volatile.go wrap a device to inject errors and power
// cuts. writebuffer.go keeps direct and cached writes apart.
package device
