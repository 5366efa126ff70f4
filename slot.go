package queend

import "time"

// SlotLayout is the suffix that makes the transaction id of each firing of a recurring timer unique.
const SlotLayout = "@2006-01-02T15:04:05Z"

// SlotTxn returns the transaction id of one firing.
func SlotTxn(txn []byte, slot int64) []byte {
	return time.UnixMicro(slot).UTC().AppendFormat(txn[:len(txn):len(txn)], SlotLayout)
}
