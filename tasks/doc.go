// Package tasks is the Go client of farm. It runs your functions as durable tasks, whose result, state and
// subtasks commit together.
//
// Declare a handler and a variable:
//
//	var Book = tasks.Declare[Payment, int]("book", tasks.Task{Retries: 3})
//	var Paid = tasks.DeclareVar[int]("paid")
//
//	func book(ctx context.Context, p Payment) (int, error) {
//		account := tasks.FromContext(ctx).Tx(ctx).Namespace(p.Customer)
//		sum, err := Paid.Get(ctx, account)
//		if err != nil && !errors.Is(err, tasks.ErrNotFound) {
//			return 0, err
//		}
//		return sum + p.Cents, Paid.Set(ctx, account, sum+p.Cents)
//	}
//
// Serve the handler in one program, and call it from any:
//
//	c, err := tasks.Dial(ctx, "127.0.0.1:7401") // any node
//	mux := tasks.NewMux()
//	Book.Handle(mux, book)
//	go c.Serve(ctx, mux, tasks.WorkerOptions{})
//
//	sum, err := Book.Call(ctx, c, Payment{Customer: "ann", Cents: 990})
//
// # The names that most programs need
//
//   - [Dial] connects to a farm, and [Client.Serve] runs handlers.
//   - [Declare] returns a [Handler], which registers, submits and calls. [Task] has the options.
//   - [DeclareVar] returns a [Var]. [Client.Update] changes variables outside a handler.
//   - [FromContext] returns the [Attempt] of a handler, with its transaction, its subtasks and the farm's time.
//   - A handler returns [WaitForChange] to wait for its state or a time, and [DoNotRetry] to fail for good.
//   - [Client.Schedule] submits a task again and again.
//
// Package [farm/tasks/taskstest] runs all of this in a unit test, with a clock that the test moves.
//
// # Other work than handlers
//
//   - [Client.Run] executes Go source, a program or a command, and waits for it. [Client.Submit] does not wait.
//   - [Client.Map] calls a function with each of many inputs.
//   - [Client.Build] compiles a Go package for [Task].Program and [Map].Program, and [Map].Command
//     runs a command line for each input. [MapRun.ResultsWith] writes their files into a folder.
//   - [Client.Namespace] gives access to one namespace, and [Client.Select] to several at once.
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
//
// # Performance
//
// Share one [Client] between all goroutines. It sends all calls over one connection, and many
// waiting calls in one message. So many calls at the same time are much faster than one after the
// other.
package tasks
