// Package sim runs whole farms in one process, with simulated time, network, disks and
// crashes. It searches for a history in which farm breaks a promise. A history depends only
// on its seed: the same seed produces the same events in the same order. If a history breaks
// a promise, the package shortens it to a transcript. A transcript is text that can be edited
// and run again. It is not meant for users.
//
//	make sim SECONDS=60 SEED=1
//	go run ./replica/internal/sim/simulate replica/internal/sim/testdata/held-not-begun.txt
//
// There are four kinds of histories. Draw generates tasks, jobs and transactions. Search.Objects
// selects the calls of deployed methods, and an operator who deploys, rolls back, retries, cancels,
// pauses, removes and restores. Search.Steps selects steps and loops, whose users cancel, stop,
// continue, resume, undo and remove them. Search.Pipelines selects chains, joins and reductions of
// jobs, which fail, are cancelled, retried, edited and removed, and expire. An event can wait for a
// superstep of a loop (see Event.When), so tests can let each planned end meet each superstep. In
// the first three kinds an operator follows the advice in the status, in refusals and in remarks. A
// third of the farms have a tiny limit of memory, so that all kinds of work meet refusals and work
// budgets. Each farm begins at the feature level of the last release, and most rise to the newest
// level. Some get the receipts of their work only then, as the data of release 0.11 does.
//
// # Terms
//
//   - A plan is a seed and a list of events, and a history is one run of a plan. The constants doX
//     are the verbs of events, and opX the operations of simulated tasks.
//   - The world is the simulated farm, and the checker is the model that judges it. A type
//     expectedX is the model of an X. A method followX updates the model, and checkX ends the
//     history if farm disagrees. The first argument of world.fail names one of the checks below.
//   - Most files cover one feature of farm: first the planner's methods that generate its events,
//     then what the simulated workers and nodes do, and then its checks. In the checks, a variable
//     "task" is the model of a task, and "actual" is the scheduler's record.
//   - A step runs one task, its part, in each member of a group of namespaces. A loop repeats a
//     step in rounds, and a plain step runs once. A superstep is one stage of a round: the parts,
//     their messages, the messages of those, and so on.
//   - A store interval is the rounds of a loop between two stores. Meanwhile only the workers have
//     the members' variables, as working copies. On the fast path, such rounds run without tasks.
//     The interval loop is the one simulated loop that has store intervals.
//   - A planned end is a drain, an orderly stop or a handover of the leadership.
//   - Protobuf names, transcripts and messages say wave for a superstep, sprint for the fast path,
//     stretch for a store interval, draft for a working copy, and stamp for the version of a
//     namespace's content.
//
// # Real code and models
//
// These parts are the code that nodes run: the scheduler, fsm.Machine with its state files
// and snapshots, the encoding of log entries, the leader's package leases, the workers'
// package attempts, the task index, package problem, and the computation of log time and of
// corrections of the calendar time.
//
// These parts are simplified models:
//
//   - Consensus is one log. The leader can append to it while a majority is up and
//     connected. When a leader loses its office, some prefix of the entries that it has sent
//     is committed, and it does not learn which. A leader that is cut off continues until it
//     learns that it no longer leads. An election only chooses a node. Package
//     replica/internal/consensus has tests with the real Raft implementation.
//   - An attempt takes a simulated time and needs no child process. The stream to the leader
//     keeps the order of messages or breaks.
//   - The state file is written only when the simulation wants it. A crash leaves the last
//     complete write. A torn write leaves a mixture of old and new pages. The first two
//     pages are written last.
//   - Clients repeat a call with the same ID until they get an answer. Their messages
//     can be lost, delayed or duplicated.
//
// # Checks
//
// A checker applies the committed log to its own scheduler. It computes the expected results
// from the commands and from the events on the workers:
//
//	durable         acknowledged tasks and final tasks exist, and keep their IDs until a removal or an undo takes their receipts
//	once            a task ends once, and its result does not change; its changes and the tasks
//	                that it submits take effect once if it succeeds, and otherwise not at all
//	order           the tasks of a namespace take effect in the order of submission, except
//	                for those that left the line to wait
//	money           transfers between namespaces never change the total
//	serial          a transaction with effects has read the state at its commit, and one without
//	                has read the state of one entry during its attempt
//	line            a transaction starts when no older task is in its lines, no task overtakes
//	                it, and nothing else changes these namespaces while it runs, except for its series
//	held            a paused queue stops no namespace through a place that its task has reserved after a conflict
//	series          a worker gets a transaction in advance only behind one with the same namespaces,
//	                and while no task waits for a change of these
//	starve          a transaction that has a place in all of its namespaces has no conflict, and no
//	                later task takes the worker that a large requirement would get first
//	wake            a task is blocked exactly until one of its namespaces changes
//	fence           farm accepts reports only from the current attempt, based on the committed
//	                version of the namespace
//	space           farm restores only versions that exist
//	blame           a lost worker costs only those tasks an attempt that had started there or
//	                that the leader knew as started; after several losses a task runs alone, and
//	                after too many it is parked
//	patience        farm waits for a long attempt of a silent worker about as long as it has run,
//	                counting only time with a leader, and for no other attempt; a silent worker
//	                receives no tasks, except for those of a store interval for which farm waits likewise, but ten seconds at least
//	kept            the lost attempt of a worker that returns continues if nothing has replaced it, and the
//	                worker is never told to abandon it
//	fault           a fault of a worker uses no retry, unless all suitable workers are unfit for the task
//	second          a straggler has at most one further attempt, on a free slot of another worker that no task wants; the
//	                first success ends the other attempt, and the failure or loss of one costs the task nothing
//	stop            a worker that has received all instructions goes on with no attempt that is void or whose
//	                task is being cancelled, and such a task does not return to the queue
//	limit           attempts obey the limits of their queue and key, and none starts in a paused
//	                queue
//	unique          one task at a time holds a unique key, a duplicate names that task, and a timer passes its key on
//	job             each result is folded once, and a job ends when all its tasks have ended
//	slots           no worker has more attempts than its slots allow, and farm counts the busy
//	                slots correctly; no call waits while its deployment has a free slot
//	drain           a draining worker receives only tasks that continue its working copies, also after a restart; a stopped
//	                one never returns
//	book            no worker is overbooked in slots, CPUs, memory or GPUs
//	lifetime        no task goes to a worker that ends before the task can
//	folder          a worker that has not seen the folder of a task costs that task no retry
//	labels          a worker has all labels and handlers that its tasks need, and workers with
//	                handlers receive no cells
//	snooze          postponing a task does not count as a failure
//	retry           only a failed or cancelled task can be retried, and its counters restart at 0
//	clock           log time never runs backwards and follows the entries
//	delay           no task starts before its time, or before its backoff is over
//	deadline        no task is unfinished or starts after its deadline
//	after           a task starts when its dependencies permit it, and fails because of them only
//	                if they can no longer permit it
//	tick            a schedule submits one task for each time, and not too early
//	version         each accepted call has run the present program of its deployment, and a method that it serves; the
//	                patterns of a service switch together, and a wider pattern keeps its versions
//	outside         a call that can use the network never starts on changes that have not committed
//	timer           a replacement or a removal ends exactly the timers, replies and calls that it must, and no retry brings
//	                back a named timer or a reply; a removal or a restore names the timers that it leaves
//	reply           a reply is told how its request has ended; that request stays until then, and never runs again
//	answer          the role call only calls methods, and no selection retries its calls; a failed call is parked unless
//	                its error is the answer to a waiting caller or to a reply
//	advice          no heard failure counts as unheard; the operator has a remedy for each text that advises a retry,
//	                cancellation, removal or resumption
//	caution         a failed task without a caution can be retried, and then runs neither twice, early, late nor in a removed
//	                object; an ordinary message has none, and completes
//	unseen          the status shows each unheard failure, and a failed named timer or reply for as long as its object
//	                wants it; a removal or a restore names the open requests
//	owner           a full farm refuses a large backlog, and stops no queue, handler or deployment without one
//	                (but it may refuse a new namespace once the namespaces take half of the limit)
//	release         while memory is free, the tasks that wait for it run again
//	portion         the bytes that an entry writes and deletes stay within its work budgets
//	halo            no message of a step runs in a member before its part, unless that has failed or its client has
//	                given up; farm warns of exactly these members. In a farm with receipts,
//	                the message fails instead
//	adopt           a step takes no task of another step, even if their IDs extend one another
//	round           a round begins when all tasks of the last one have succeeded, unless the loop is stopped or
//	                complete, or all members have voted; clients see the true progress
//	unbroken        each namespace runs the tasks of a loop in the order of a run without faults
//	stretch         a loop that stores only now and then commits only states that an unbroken loop could have, with the
//	                same total of random transfers; no other task runs in a member between two stores; a planned
//	                end costs no store interval. Two thirds of these loops use the fast path, and faults follow their batches
//	finished        without a crash, no worker begins a round again that all members have finished, whichever planned
//	                end meets whichever superstep; an urgent task waits only for the present round and a store
//	effect          a timer, a request, or a task with a chosen ID or a unique key happens exactly once if its call
//	                is stored, and otherwise never
//	failure         a loop whose call has failed in round N shows round N-1, and repeats round N only for a retry
//	growth          a loop keeps one succeeded task for each member, and no record of the others
//	undo            an undo succeeds exactly if it loses no other work, and no task of its step can run afterwards;
//	                with receipts, the step can run again if no effect remains, or else be resumed
//	stage           each result in a pipeline is that of a plain loop, also a reused one; no input runs before its earlier jobs
//	                permit it, or is skipped without a cause; a job keeps the products that a later one can still need; and when
//	                the causes are gone, one retry of a stage finishes its pipeline
//	replicas        all nodes, and a replay of the whole log, make the same decisions and have the
//	                same hash at the same entry, whatever the batches, crashes and snapshots
//	disk            a node starts again after a crash, and its log reaches back to its state
//	live            when all faults are over, every task ends and the calendar time is correct
//	chunks          the state keeps the chunks of large results as long as their tasks
//	progress        only the current attempt saves a checkpoint; it stays until a newer one replaces it or the
//	                task succeeds, and exactly those attempts load it that have read the same data
//	panic           no code panics
//
// The checks cover promises and no policy: they do not predict whose turn it is, or which worker
// farm prefers or avoids. The transcripts of package scheduler show those choices. Package
// mutations proves that the checks can fail.
package sim
