// Package runner is the base of the executors for cells, programs and commands. It has the rules
// that apply to each attempt in a child process. An executor adds only how its kind of work starts,
// talks and fails.
//
// Each executor has one [Base], and one [Attempt] for each attempt that runs. An attempt takes
// these steps:
//
//	step                     lock  effect
//	Base.Begin               yes   the attempt counts as running, and has its grant
//	Attempt.TakeFolder       no    a program or command gets its files
//	Attempt.Watch, Unwatch   yes   between them, each tick measures its process and sends new output
//	Attempt.CheckSignals     no    a signal to all processes of the worker turns any end of the code into ErrSignalled
//	Attempt.CheckFolder      no    a cleaner turns any end of the code into workdir.ErrVanished
//	Attempt.NewReport, Seal  no    the result, or the failure of the task, becomes a report
//	Attempt.ReportError      no    an error replaces that report: with a failure, or with a fault of the worker (fault.go)
//	Attempt.End              yes   the agent gets the report; without one, the task goes back to the farm at no cost
//
// The lock belongs to the agent. An attempt whose code has not begun can leave through
// Attempt.Unstart instead of End.
//
// A cleaner is a program of the machine that removes old temporary files. The witness is an idle
// process that only a signal to all processes reaches. The package starts no other process, and
// reads no result.
package runner
