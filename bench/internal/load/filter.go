package load

// Filter is the filter of a load with Shape.Filtered. Tokens are uniformly distributed, so it matches
// 0x028f of 0x10000 messages, which is one in a hundred.
const Filter = "data.event = 'order.placed' and data.token < '028f'"

// matches reports whether Filter matches a message.
func matches(s Slot) bool { return token(s, 0)>>48 < 0x028f }

// nextMatch returns the first sequence number from that of s that matches, or end if none below end does.
func nextMatch(s Slot, end uint32) uint32 {
	for s.Seq < end && !matches(s) {
		s.Seq++
	}
	return s.Seq
}

// countMatches returns how many messages match, given the number of messages in each partition.
func countMatches(sent []uint32) (n int64) {
	for partition, end := range sent {
		for seq := range end {
			if matches(Slot{uint32(partition), seq}) {
				n++
			}
		}
	}
	return n
}
