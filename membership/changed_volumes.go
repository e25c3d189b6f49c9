package membership

// ChangedSpan compares two versions of State.Volumes. It returns how many volumes they have in
// common at their beginning and at their end. A failover applies thousands of commands that replace
// one volume each, and this takes microseconds, because it reads only the two lists.
func ChangedSpan(before, now []*Volume) (head, tail int) {
	const step = 64
	type run = [step]*Volume // arrays are compared many times faster than their elements
	common := min(len(before), len(now))
	for head+step <= common && *(*run)(before[head:]) == *(*run)(now[head:]) {
		head += step
	}
	for head < common && before[head] == now[head] {
		head++
	}
	for head+tail+step <= common && *(*run)(before[len(before)-tail-step:]) == *(*run)(now[len(now)-tail-step:]) {
		tail += step
	}
	for head+tail < common && before[len(before)-1-tail] == now[len(now)-1-tail] {
		tail++
	}
	return head, tail
}
