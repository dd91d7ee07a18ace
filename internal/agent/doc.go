// Package agent is the part of a worker that is the same for all kinds of work. An [Agent] keeps
// the session with the leader, gives its slots to the attempts that the leader assigns, reports
// their ends, and drains. Each attempt runs in the [Executor] of its kind.
//
// The agent never runs an attempt itself, and never interprets code, inputs, results or the items
// of a namespace. Package attempts keeps the agent's records, and package leaderstream its
// connection.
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
// A bundle (the files that a task has created) of up to 32 KiB travels in its report, and the agent
// uploads larger values before the report. Small uploads share requests, and do not wait for a
// large upload. A stopping agent waits briefly for a leader, and returns the attempts that it
// cannot finish. The leader ends the stream when these returns are committed. A drain also waits
// until the loops have stored the worker's working copies, and runs their tasks meanwhile. A
// working copy is the uncommitted state of a namespace in a store interval, which is the rounds of
// a loop between two commits.
//
// # Checkpoints
//
//   - A child process passes a checkpoint to its worker. The executor for programs adds the files
//     of the call.
//   - The agent numbers the request, and repeats it on each new stream until it has the reply
//     ([Agent.SaveCheckpoint]).
//   - The leader answers loads and refusals from its state, and paces the rest.
//   - The scheduler accepts it only from the current attempt, and stores it with a hash of the
//     content versions that the attempt has read.
//
// # Products
//
// A stage is a job in a pipeline. Its tasks get the results and files of earlier jobs, which are
// called products. A feed is the range of products that a task gets from one job. The first
// products come with the assignment, and the agent asks the leader for further pages (products.go).
// It keeps the pages and large results that other attempts will need too (productcache.go), and
// collects them as the arguments of a function (arguments.go).
//
// # One lock
//
// An agent and its executors share one lock, so that one critical section ends an attempt and
// starts the next one. An executor ends an attempt like this:
//
//	agent.Lock()
//	defer agent.Unlock()
//	agent.Finish(attempt, report)
//	agent.Dispatch()
package agent
