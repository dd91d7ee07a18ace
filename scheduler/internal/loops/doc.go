// Package loops keeps the steps and loops of a farm: their counters, the messages that they buffer,
// their store intervals, their reserved slots and their histories.
//
// # Steps and loops
//
// A step runs one task in each namespace of a group. That task is the step's part in the namespace:
// a cell, or the call of a method. Released names such as StepInfo.Cells say "cell" for both. The
// namespaces of the group are its members, and each has a position. The step's messages are all
// descendants of its parts, except for timers.
//
// The client of a plain step submits the parts, because each can have its own code, and because the
// farm may lack space for all at once. A loop is a step whose parts the farm creates, once a round.
// A job could not serve as the record of a step, because a job has one program, takes no methods,
// and keeps all its tasks. The method State.Step of package scheduler is unrelated.
//
// A round runs in supersteps: first the parts, then their messages, then the messages of those. It
// runs in one of three ways, each built on the one before:
//
//	ordinary round    each task commits its changes through the log
//	store interval    the workers keep the changes as working copies, until a store commits them
//	fast path         the rounds of a store interval run without tasks, and without the log
//
// A member can vote to end its loop, which succeeds when all members have voted. Step.Done is the
// stored round: the last one whose changes are committed.
//
// A feature level is the version of the rules that all nodes of a farm apply. Package since names
// the level at which each rule begins. The older rules remain for farms and log entries below that
// level.
//
// # The types
//
//	Store             the open steps in memory, and the closed ones on disk
//	Step              one step or loop; Progress has its counters
//	DeferredTasks     the messages that steps buffer, and the tasks that must not pass them
//	WorkingCopyHomes  the workers that have working copies, and what threatens these copies
//	SlotReservations  the slots that a running loop keeps between its tasks
//	GroupGate         other work in the group of a running loop, which runs between two rounds
//	RoundCutter       the rounds that a stopping loop cannot complete
//	Histories         the output, values and files of past rounds
//
// Only Store and Histories have records. The others keep their facts in the Step, or derive them
// from the live tasks.
//
// # Who calls what
//
// A step is open, and in memory, while it has live tasks or expects some. An event, such as the end
// of a task, only changes numbers and calls [Store.Changed]. Before the command ends, the scheduler
// takes each changed step with [Store.TakePending], and State.advanceStep does the work that is
// due, or as much as the work budget of the log entry permits. For a loop, it calls these methods:
//
//	begin a round     GroupGate.BetweenRounds, Step.ChooseInterval, Store.OpenInterval,
//	                  SlotReservations.LayOut, Step.BeginRound
//	count a task      Store.EnterStep, Store.CountInWorkingCopy, Store.LeaveStep
//	next superstep    Store.AdvanceSuperstep
//	end the round     WorkingCopyHomes.EndOrdinaryRound, or EndUncommittedRound and Store.StoreIfDue
//	store             Store.Stage, Store.TakeStaged, Store.CloseInterval
//	lose an interval  Store.LoseStoreInterval, Step.BeginDiscard, Store.EndDiscard
//
// A method whose name begins with On, Before or After is an event handler: the scheduler calls it at
// the event in its name. [Store.Settle] writes the changed steps. The packages retention and
// receipts read steps too, and receipts can rebuild a step that the farm has forgotten.
//
// # Records
//
//	Sg/       the group and the task of a step
//	So/, Sd/  the progress of an open step, and of a closed one
//	Se/, St/  the expiries of the closed steps, and their totals
//	Ss/, Sr/  the deltas and the buffered effects of a store that is under way
//	Sm/       the loop markers of a namespace
//	J…/       the histories, see History
//
// # What the package never does
//
// It never creates, assigns, revokes or ends a task, commits no delta to a namespace, and emits no
// effect. It tells the rules of package scheduler what is due, and these rules do it.
package loops
