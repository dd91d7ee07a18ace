// Package budget tests that a task does not allocate more than its budget: on its whole path from
// the client to the worker and back, in the state machine, and in the scheduler. The package
// contains only tests, and they never measure time.
//
// The benchmarks run the same calls. This finds the code that allocates:
//
//	go test ./cmd/farm/internal/bench/budget -run XXX -bench Paths/handler -benchtime 2000x -memprofilerate 1 -memprofile mem.prof
//	go tool pprof -sample_index alloc_objects -top mem.prof
package budget
