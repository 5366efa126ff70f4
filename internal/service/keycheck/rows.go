package keycheck

import "queend/internal/core/state"

// sampleRowCount is about how many rows of the key-value store are decrypted.
const sampleRowCount = 512

// sampleRows is sampleQueues for the key-value store. Its sample has the encrypted row that was written
// first, which is the last to need an old key.
func (c *checker) sampleRows() (where string) {
	var sample []state.Row
	every, seen := c.State.Rows.Len()/sampleRowCount+1, 0
	for row := range c.State.Rows.From(state.Key{}) {
		if !row.Encrypted || !row.Live(c.State.LastTimestamp) {
			continue
		}
		if seen%every == 0 {
			sample = append(sample, row)
		}
		seen++
		if row.Updated < sample[0].Updated {
			sample[0] = row
		}
	}
	for _, row := range sample {
		if _, decrypted := c.Keys.Decrypt([]byte(row.Value)); !decrypted {
			return "the key-value store"
		}
	}
	return ""
}
