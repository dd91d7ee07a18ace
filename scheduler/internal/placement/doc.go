// Package placement finds the next task that can start, and its worker. It knows the capacity, the
// labels and the offers of workers, the queues, keys and jobs with their limits, and the needs and
// requirements of tasks.
//
// The package reads no clock, and does not depend on the order of maps. It leaves the encoding of
// records, the refusal of commands, feature levels and namespaces to its caller, which is the rest
// of the scheduler. A task passes these methods of [Placement]:
//
//	Join      a task has become live
//	Enqueue   it is a candidate: it can start as soon as a worker and the limits allow that
//	Next      returns the best candidate, and Take chooses its worker
//	Book      an attempt uses the worker and counts for the limits, until Release
//	Leave     the task has ended
//
// The calls of Next and Take until Next returns nil are one round of assignments. The scheduler
// runs such a round after each command. A function whose name begins with "open" returns an object,
// and creates the object if necessary.
//
// # Workers
//
// A [Worker] fits a task if it satisfies the task's needs, such as labels and handlers. Workers
// that satisfy the same needs form a workerGroup, whose heap has the worker with the most free
// slots at the top. Four features narrow that choice:
//
//   - A task can [Avoid] the workers on which its work fails.
//   - The tasks of a [Pool] have slots of their own on each worker.
//   - A loop can [Keep] slots between its tasks. An anchor is a kept slot that even a higher
//     priority does not get, because the loop needs it to store its working copies.
//   - The second attempt of a task gets only capacity that no candidate wants ([Worker.CanSpare]).
//
// # The tree of heaps
//
// Next must find the best task that can start, however many others wait for a label or a limit.
// Candidates with the same needs, queue, key and [JobLimit] therefore share a bucket, and all of
// them can start or none. The buckets are in a tree of heaps:
//
//	Placement.readyGroups    worker groups that have capacity for the needs of waiting tasks
//	  workerGroup.ready      subqueues whose queue and job are below their limits
//	    subqueue.ready       buckets whose key is below its limits
//	      bucket.candidates  candidates
//
// Each heap is ordered by its best candidate, so the best one that can start is at the top. A part
// of the tree that cannot start leaves its heap, and costs the others nothing. A limiter applies
// the [Limits] of each queue, key and job. With [Placement.Claim], a task that waits for something
// else counts for these limits in advance.
//
// The tree is not stored. Only queues, keys and shares have a durable part, which goes to a
// [Store].
//
// # Turns
//
// Within one priority, the order of submission decides, with three exceptions. The keys of a queue
// take turns (byTurn). Tokens and loops take turns ([Role]). And calls for which a client waits
// take turns with timers and messages ([Side]). A [Share] counts the turns of a token, a loop or a
// side.
//
// # Requirements
//
// Tasks that ask for resources or state a duration have a subqueue for each [Requirement]. A worker
// can have capacity for one requirement and not for another, so these subqueues are not in the heap
// of their group, but in Placement.requirementSubqueues. Next searches that heap for the best
// subqueue that has a worker, with an index over the workers of each group. The time for this grows
// at worst with the number of different requirements, but not with the number of tasks. A large
// requirement reserves a worker, so that small tasks cannot starve it. Each round derives these
// reservations again.
//
// # Queries
//
// A [Describer] explains why a task waits, and [Placement.Ahead] finds the work that comes before
// it.
package placement
