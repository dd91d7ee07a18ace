// Package tasks is the Go client of farm. It computes in contexts, calls deployed objects, and runs
// your functions as a task queue. In each case, the result, the state and the subtasks of a task
// commit together.
//
// Start "farm dev" in your folder, or set FARM_ADDR. Then share one [Client] between all
// goroutines:
//
//	c, err := tasks.Connect(ctx)
//
// # Contexts
//
// A context is a namespace with variables, in which Go code runs. A [View] is a group of them, a
// [Var] reads and writes a variable, and [View.Exec] runs a cell, which is a few lines of Go:
//
//	var Xs = tasks.DeclareVar[[]int]("xs")
//	var Sum = tasks.DeclareVar[int]("sum")
//
//	view, err := c.Select(ctx, "c{0..3}")
//	err = Xs.Scatter(ctx, view, numbers)
//	_, err = view.Exec(ctx, "sum := 0; for _, x := range xs { sum += x }")
//	sums, err := Sum.Pull(ctx, view)
//
// [Client.Build] compiles your own package instead, and [CallEach] calls a [Program.Method] in each
// context. Such a step also waits for the messages that it sends, unless the view is
// [View.WithoutMessages]. [Client.Update] changes several variables in one transaction.
//
// # Loops
//
// With [StepOptions].Rounds, [View.Step] lets the farm repeat a step, so the computation outlives
// your program. A round begins when the messages of the round before have ended:
//
//	step := program.Method("Part.Step")
//	step.ID = "plate" // the same call finds this loop again
//	report, err := view.Step(ctx, step, tasks.StepOptions{Rounds: 10_000})
//
// The method finds its neighbours with farm.Group, and ends the loop early with farm.VoteToStop.
// [Client.Loop] shows the progress of any loop.
//
// # Objects
//
// After "farm deploy --ns 'acct-*=Account' ./bank", each of these namespaces is one bank.Account.
// [Method1] declares a method with one parameter, by the types of its receiver, parameter and
// result:
//
//	var Deposit = tasks.Method1[bank.Account, int, int]((*bank.Account).Deposit, tasks.Task{})
//
//	money, err := Deposit("acct-7", 100).Call(ctx, c)
//
// The methods themselves use package [farm] for messages and timers.
//
// The calls of an object run one after another. A read does not wait for them, and changes nothing.
// Put the line "//farm:read" above the method, and use [MethodCall.Read]:
//
//	var Show = tasks.Method0[bank.Account, bank.Statement]((*bank.Account).Show, tasks.Task{})
//
//	statement, err := Show("acct-7").Read(ctx, c)
//
// # Handlers
//
// A handler is a function of your own process. [Declare] gives it a name, types and the options of
// a [Task]:
//
//	var Resize = tasks.Declare[Picture, Thumb]("resize", tasks.Task{Retries: 3})
//
//	mux := tasks.NewMux()
//	Resize.Handle(mux, func(ctx context.Context, p Picture) (Thumb, error) { … })
//	go c.Serve(ctx, mux, tasks.WorkerOptions{})
//
//	thumb, err := Resize.Call(ctx, c, picture) // Submit does not wait
//
// [FromContext] gives a handler its transaction and its subtasks, and [Client.Schedule] submits a
// task again and again. Package [farm/tasks/taskstest] runs handlers in a unit test, with a clock
// that the test moves.
//
// # Jobs
//
// [Client.Map] runs a function or a command for each of many inputs. A [JobHandle] reads, cancels
// or retries that job.
//
// # Failures
//
// A failed or cancelled task is a [*TaskError]. Other errors concern the call itself: compare them
// with [ErrNotFound], [ErrConflict], [ErrLimit] and so on.
//
// A client survives the failure of nodes. Each request has an ID, so when a connection breaks, the
// client repeats the unanswered requests at another node, and the farm executes none of them twice.
// A call ends when its answer arrives, when its context ends, or with [ErrUnavailable] when no node
// has answered for [Options].Timeout. In the last two cases the farm may have executed the request
// or not. To find out, submit the task again with the same ID: the farm returns the existing task.
package tasks
