// Package worker runs the cells that the leader assigns to it. It receives them over a
// [leaderstream.Stream], runs their code in child processes, and reports the outcomes. It is not
// meant for users.
//
// # Worker and leader
//
// A worker is an agent with an executor for cells. Package agent has the session with the leader,
// the slots, the reports and the namespaces in memory. An attempt is one run of a task, and an item
// is one encoded variable or declaration of a namespace. Package runner has what the executor
// shares with those for programs and commands. The executor has one duty: a report must name the
// version of the namespace on which the attempt really ran.
//
// allow.go adds the executors of programs and commands if the operator allows them, and plain.go
// decides whether they run without the sandbox. Such a worker returns the tasks that need the
// sandbox as unfit, so the scheduler knows nothing of it.
//
// # The way of a cell
//
//	dispatch.go   chooses a child, and builds the request of protocol.go
//	pool.go       has a goroutine for each child, which fetches what the request lacks
//	process.go    sends the request, and awaits the response
//	child.go      in the child: reads the request, and sends the response
//	engine.go     in the child: runs the cell
//	report.go     turns the response, or the death of the child, into the report
//
// "The lock" is the agent's lock. "The tracker" is the agent's attempts.Tracker, which records the
// attempts and the working copies.
//
// # Limits of the package
//
// The worker never runs, parses or decodes code or values of a cell in its own process. It
// treats them as opaque and hostile bytes, which only child processes interpret. That includes the
// source that a program submits (sourcecheck.go).
//
// # Child processes
//
// A child process executes the same program as the worker (see [Child]) and holds one live
// namespace. It has its own environment, session, process group, and limits for memory,
// stack, descriptors and threads. It inherits only standard input, standard output, standard
// error and the two pipes of the protocol. It dies with its worker.
//
// Starting a child takes milliseconds, but loading another namespace takes microseconds. So
// the worker reuses children: preferably for the namespace that they hold, or for one with
// the same declarations. It ends a child after an attempt that was stopped, timed out, or left
// goroutines or much memory behind.
//
// A loop commits its changes only every so many rounds, and the rounds between two commits are a
// store interval. The uncommitted state of a namespace in that time is its working copy. A child
// can keep these changes without encoding them, and is then called a stateful process. It serves
// only the next task of that working copy (workingcopy.go).
//
// On the fast path, the rounds of an interval run without tasks, and the messages between its
// namespaces are called direct messages.
//
// The memory limit and the number of processors belong to the attempt, not to its child
// (memory.go). Each report has the processor time and the peak memory of its attempt (usage.go).
//
// # Confinement
//
// The front end of cells already refuses code that reaches the system. If the front end or an
// engine has a mistake, the Linux kernel limits the damage to the child process: a child cannot
// open files or sockets, start processes or programs, or reach other processes. Package confine
// has the measures. The worker logs the level of isolation when its first child starts, and
// reports it to the leader.
package worker
