// Package kv is the key-value store. Its rows are part of the state and stay in memory, so no
// operation reads the disk. [Locks] keeps its permits in such rows.
//
// A [Call] is a list of operations that become one record, on their own or as a rider of a
// transaction. They are planned in one hold of the state lock, so a condition still holds when its
// write is applied. If a required condition fails, nothing is written.
//
// A row expires by a comparison with the clock. The sweep that later deletes it only frees memory.
// Locks and streams keep their rows here too, through a [Writer].
//
//	kv.go         running a call, on a goroutine or for the event loop; the switches
//	op.go         operations and their results
//	call.go       checking and ordering the operations of a call
//	step.go       deciding one operation
//	increment.go  the arithmetic of counters
//	writer.go     versions, limits and encryption of the rows in a record
//	list.go       listing keys and namespaces
//	sweep.go      deleting expired rows
//
// Comments cite rules such as K3, which docs/rules/kv-rules.md defines.
package kv
