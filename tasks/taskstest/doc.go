// Package taskstest runs a farm in the memory of a test, for programs that use package tasks. It
// starts in a millisecond and needs no other process and no files. The test controls its clock, so
// a delay of a week takes no time.
//
//	func TestResize(t *testing.T) {
//		farm := taskstest.New(t)
//		mux := tasks.NewMux()
//		Resize.Handle(mux, resize)
//		farm.Serve(mux, tasks.WorkerOptions{})
//		thumb, err := Resize.Call(t.Context(), farm.Client(), picture)
//		…
//	}
//
// The farm in memory runs the code of a real node, so handlers have everything there: queues,
// retries, schedules, namespaces, transactions and waiting. But it has only one node, no disk, no
// tokens, and no worker for cells: a submitted cell waits for ever. It refuses programs, commands
// and folds.
package taskstest
