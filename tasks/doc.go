// Package tasks is the Go client of farm. A program submits tasks with it, waits for their
// results, offers its own functions as handlers, and reads and writes namespaces.
//
//	c, err := tasks.Dial(ctx, "127.0.0.1:7401") // any node
//	if err != nil {
//		return err
//	}
//	defer c.Close()
//	info, err := c.Run(ctx, tasks.Task{Source: "6 * 7"})
//	if err != nil {
//		return err
//	}
//	fmt.Println(string(info.Value)) // 42
//
// # Where to start
//
//   - [Client.Run] executes a [Task] and waits for it. [Client.Submit] does not wait.
//   - [Declare] declares a handler with its types. [Handler.Handle] registers its Go function, [Client.Serve]
//     offers it to the farm, and [Handler.Call] calls it from any program.
//   - [Client.Map] calls a function with each of many inputs.
//   - [Client.Build] compiles a Go package for [Task].Program and [Map].Program, and [Map].Command
//     runs a command line for each input. [MapRun.ResultsWith] writes their files into a folder.
//   - [Client.Namespace] gives access to the variables of a namespace, and [Client.Select] to
//     several namespaces at once. [DeclareVar] declares a variable with its type.
//   - [Client.Schedule] submits a task again and again.
//   - Package farm/tasks/taskstest runs a farm in memory for tests of handlers.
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
