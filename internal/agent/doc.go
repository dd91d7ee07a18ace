// Package agent is the part of a worker that is the same for all kinds of work. An [Agent] keeps
// the session with the leader, gives its slots to the attempts that the leader assigns, reports
// their ends, and drains. Each attempt runs in the [Executor] of its kind.
//
// The agent never runs an attempt itself, and never interprets code, inputs, results or the items
// of a namespace. Package attempts is its memory, and package leaderstream its connection.
//
// # Reports
//
// The agent carries out the leader's instructions in order. Only the leader decides whether a
// report counts: it answers each one with Settled if it accepts the report, and with Voided if it
// refuses it. So a worker can lose a namespace, an attempt or its own process at any time, and farm
// keeps its promises.
//
// Attempts never wait for the leader. The agent keeps reports until the leader answers, and drops
// output and progress that it cannot send.
//
// A bundle of up to 32 KiB travels in its report, and upload.go sends larger values before it.
// Small uploads share requests, and do not wait for a large upload. A stopping agent waits briefly
// for a leader, and returns the attempts that it cannot finish (drain.go). The leader ends the
// stream when these returns are committed. A drain also waits until the loops have stored the
// worker's working copies, and runs their tasks meanwhile.
//
// # Checkpoints
//
//   - A child process passes a checkpoint to its worker (internal/worker/checkpoint.go), which adds
//     the files of a program (internal/worker/internal/program/checkpoint.go).
//   - The agent numbers the request, and repeats it on each new stream until it has the reply
//     (checkpoint.go).
//   - The leader answers loads and refusals from its state, and paces the rest
//     (replica/internal/leases/checkpoint.go).
//   - The scheduler accepts it only from the current attempt, and stores it with a hash of the
//     stamps that the attempt has read (scheduler/checkpoint.go).
//
// # Products
//
// The task of a stage gets the results and files of earlier jobs. The first ones come with the
// assignment, and the agent asks the leader for further pages (products.go). It keeps the pages and
// large results that other attempts will need too (productcache.go), and collects them as the
// arguments of a function (arguments.go).
//
// # One lock
//
// An agent and its executors share one lock, so that one critical section ends an attempt and
// starts the next one. An executor ends an attempt like this:
//
//	g.Lock()
//	defer g.Unlock()
//	g.Finish(a, report)
//	g.Dispatch()
package agent
