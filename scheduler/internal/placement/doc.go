// Package placement finds the next task that can start, and its worker. It knows the capacity, the
// labels and the offers of workers, the queues, keys and jobs with their limits, and the needs and
// requirements of tasks.
//
// It never reads a clock, depends on map order, encodes a record, refuses a command or knows a
// feature level or a namespace. Package scheduler does the last four, and calls it in this order:
//
//	Join      a task has become live
//	Enqueue   it is a candidate: it can start as soon as a worker and the limits allow that
//	Next      returns the best candidate, and Take chooses its worker
//	Book      an attempt uses the worker and counts for the limits, until Release
//	Leave     the task has ended
//
// worker.go decides whether a task fits on a worker, and booking.go counts what attempts use.
// group.go keeps the workers in groups by the needs that they satisfy, and membership.go finds the
// best one of a group. avoid.go keeps tasks from the workers on which they fail, and spare.go finds
// capacity that no candidate wants. pool.go gives some tasks slots of their own, and keep.go keeps
// slots for the loops that have no task between two supersteps. keep_anchor.go protects their
// unsaved work, and divides a worker between loops and other tasks.
//
// # The tree of heaps
//
// Next must find the best task that can start, however many others wait for a label or a limit.
// Candidates with the same needs, queue, key and limit of a job (job.go) therefore share a bucket,
// and all of them can start or none. The buckets are in a tree of heaps:
//
//	Placement.readyGroups    worker groups that have capacity for the needs of waiting tasks
//	  workerGroup.ready      subqueues whose queue and job are below their limits
//	    subqueue.ready       buckets whose key is below its limits
//	      bucket.candidates  candidates
//
// Each heap is ordered by its best candidate, so the best one that can start is at the top. A
// part of the tree that cannot start leaves its heap, and costs the others nothing. turn.go
// describes how the keys of a queue take turns, owner.go how tokens and loops do, and
// side.go how calls take turns with timers and messages. share.go counts the turns of the last two.
//
// # Requirements
//
// Tasks that ask for resources or state a duration have a subqueue for each requirement. A worker
// can have capacity for one requirement and not for another, so these subqueues are not in the heap
// of their group, but in Placement.asking. Next searches that heap for the best one that has a
// worker (requirement.go), with an index over the workers of each group (index.go). The time for
// this grows at worst with the number of different requirements, but not with the number of tasks.
// reserve.go keeps large requirements from starving.
//
// The tree is not stored. Only queues, keys and shares have a durable part, which goes to a Store.
//
// Each command derives the reservations again. limiter.go has the limits of queues and keys,
// claim.go lets a task keep a place within them, and describe.go and ahead.go explain why a task
// waits.
package placement
