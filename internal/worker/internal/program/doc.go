// Package program is the executor for programs: it runs users' executables in the sandbox.
//
// [Executor] has the pool of idle processes (executor.go). An execution is one attempt
// (execution.go), a process is one running program (process.go), and an exchange is one request of
// an execution to a process (exchange.go). "The lock" is always the lock of the agent.
//
// Many functions return both a failure and an error. A failure is the outcome of the task, and goes
// into its report. An error comes from the worker's own steps, and runner.Attempt.ReportError
// decides who is to blame for it.
//
// # Processes
//
// A process calls functions for many tasks, one task at a time. It serves only tasks with the same
// token, job, arguments, executable, shared files, grants and resources, and waits for the next one
// in a bounded pool (pool.go). It is not used again after a timeout, a cancellation, a crash or a
// panic. If it ends between two inputs, a new process gets the others, so the size of a batch
// changes no result. Its temporary files last as long as it does, but no call finds those of
// another one in TMPDIR. Within a job it also keeps its goroutines, open files and memory; if these
// may have caused a failure, the attempt begins again in a new process (remains.go). The function
// main always gets a process of its own.
//
// # Methods
//
// A task with a namespace calls a method, and each field of its receiver is a variable (method.go).
// A process keeps the decoded fields. Without a deployment it serves one receiver in one namespace
// (contexts.go). The agent caches the namespace, exactly as for cells. A call has these steps:
//
//  1. The process describes its receiver (package schema). A process for cells compiles the missing
//     declarations with namespace.Bind. They wait for the report. The executor remembers the answer
//     for similar namespaces (bindings.go).
//  2. The process loads each field whose item differs from the item that it has (fields.go).
//  3. It calls the method, finds the changes with a value.Tracker, and sends them as units or
//     patches.
//  4. The worker reports the changes and the declarations like those of a cell.
//
// A message without options needs no reply from the worker, as long as the process can predict that
// reply. Such a message is called a post (post.go). On the fast path, one exchange can deliver
// several messages (directmessage.go).
//
// An item is the stored form of one variable. A unit is the encoded data of a field, or of several
// fields that share memory.
//
// A warm call skips steps 1 and 2. The invariant is that receiver.held has the items whose units
// the process has. The worker compares items and not versions, so it does not matter who has
// changed the namespace, or whether the farm has refused a report. After a method has returned an
// error, the process decodes its units again. Any other failure ends the process.
//
// A loop commits only at the end of a store interval, and until then the changes of a namespace are
// its working copy. In such an interval, a call also skips steps 3 and 4. Its process then breaks
// the invariant, so only the next task of that working copy can get it (workingcopy.go). Programs
// of earlier releases encode after each call. A process of either kind ends when its working copy
// is dropped.
//
// # Deployments
//
// The small namespaces of a deployment share processes (objects.go). The worker has a receiver for
// each object in each process, so the invariant holds for each of them. A call takes the process
// with its object if that process waits, and else another one, where it starts with an empty
// receiver. The worker drops an object when it moves, when the agent drops its namespace, and when
// it is the least recently used one of too many. The process learns that with its next request.
//
// A namespace that grows large in a shared process keeps that process for itself. So does each
// namespace of a program from an earlier release. Package host keeps one object from changing
// another. If a process that has served other namespaces crashes, lacks memory or keeps a
// goroutine, the attempt begins again in a new one.
//
// A deployment with slots of its own gets further processes while its calls wait, as far as the
// memory holds them (slots.go).
//
// A read runs like a call, but on a copy of the committed namespace, and its report has only the
// result (read.go).
//
// # Trust
//
// A program can write anything to its pipes. The executor bounds and checks all of it, and a
// violation fails only that task: if a process from the pool breaks the protocol, the attempt
// begins again in a new one. The executor never decodes a result, and it sets the kind, the
// attachments and the grants of subtasks itself. Their source goes to the process of a cell,
// because a compiler can crash or hang. The worker writes the head of each variable itself, and
// accepts only changes of fields. Their data is as untrusted as the data from a cell: each reader
// checks it.
//
// # The other side
//
// Package host is compiled into each program, package farm is its API for users, and package
// protocol has their messages. Package runtimesrc has their source for the build.
package program
