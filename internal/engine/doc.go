// Package engine is what every request and background job shares: the state and its lock, the log,
// the clock and the timers. It also decides whether a write may start, by the write budget and the
// gates for the disk and the memory, and defines the errors that clients see. It knows nothing of
// pushes, pops or segment files.
//
// [Engine] has the lock and the commits. Its fields [Admission], [Disk] and [Memory] are the gates, [Clock] follows
// the system clock, [Wheel] ends leases and delays, and [Tasks] runs the background work.
//
// # Terms
//
//   - sweep: visiting the partitions of a queue in steps, after a new group or new options may have affected all of
//     them.
//
// # Design
//
//   - The engine is below the store. Storage jobs and requests use the same *engine.Engine for the lock and for
//     commits, so no interface is needed between them.
//
// # Where to start
//
//   - How the system clock is followed: Clock.follow in clock.go logs a step, and Clock in internal/state/clock.go
//     converts times.
//   - How a background job is started, retried, paced and timed: Broker.tasks in internal/broker/tasks.go declares
//     it, Tasks.Start in background.go runs it, Tasks.Attempt in retry.go spaces its failures, and Pacer.Rest in
//     internal/store/pace.go keeps it to the budget in cpubudget.go.
//   - How the state is kept within the memory: Memory.Check in memorymeter.go measures it, and PushPlan.CheckMemory
//     in internal/queue/produce/memory.go refuses a push.
package engine
