package membership

// ChangedSpan compares two versions of State.Volumes. It returns how many volumes they have in
// common at their beginning and at their end. A failover applies thousands of commands that replace
// one volume each, and this takes microseconds, because it reads only the two lists.
func ChangedSpan(before, now []*Volume) (head, tail int) {
	common := min(len(before), len(now))
	for head < common && before[head] == now[head] {
		head++
	}
	for head+tail < common && before[len(before)-1-tail] == now[len(now)-1-tail] {
		tail++
	}
	return head, tail
}
