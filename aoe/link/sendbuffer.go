package link

const (
	// sendQueueMicros is how long a full send buffer keeps the link busy. fq_codel, the usual
	// queueing discipline, drops frames once they have waited for over 5 ms, and expects senders to
	// slow down as TCP does. An AoE host instead waits for a timeout.
	sendQueueMicros = 3000
	sndBufBytesMin  = 32 << 10 // three jumbo frames
)

// FitSendBuffer sizes a port's send buffer for a link speed in Mbit/s, so that the interface's
// queue stays too short for the kernel to drop frames. 0 stands for an unknown speed, and selects
// the default size. The caller should keep what does not fit: see Offer. The size outlives Reopen.
// Only the port of Open on Linux has such a buffer.
func FitSendBuffer(p Port, speedMbit int) {
	bytes := int64(sndBufBytesDefault)
	if speedMbit > 0 {
		bytes = min(max(int64(speedMbit)*sendQueueMicros/8, sndBufBytesMin), bytes)
	}
	if sized, ok := p.(interface{ resizeSendBuffer(bytes int) }); ok {
		sized.resizeSendBuffer(int(bytes))
	}
}
