// Command farm runs the nodes of a farm, and is the client of a farm on the command line.
// Package tasks offers the same client functions to Go programs.
//
// Data goes to standard output, messages to standard error. "farm --help" explains the exit codes.
//
// This package puts the commands together, and adds what applies to all of them: the help,
// --timeout, -o and the exit code. The commands are in packages below internal/cli, one for each
// subject, such as task, job and node. These share console, cmdline, connect, view, work and
// datafile.
//
// A verb has a function that returns its *cli.Command and one whose name begins with run, which
// does the work. The flags of a large verb fill a struct, whose method validate checks them before
// anything connects to a farm. internal/cli/task/submit.go is an example.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"farm/chaos"
	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/cli/node"
	"farm/cmd/farm/internal/view/console"
	"farm/internal/base/memory/gcpace"
	"farm/internal/worker"
)

func main() {
	// A worker starts this binary again for the processes that run cells, and chaos starts
	// it again for its handlers. In such a process one of the two calls never returns.
	worker.Child()
	chaos.Worker()
	gcpace.DelayFirst() // puts off the first garbage collection
	ctx, cancel := context.WithCancelCause(context.Background())
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	// Without this line, SIGPIPE would end the process when the reader of its output ends,
	// as head does. The failed write ends the command instead, so that it can still cancel
	// its job or stop its nodes.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	streams := console.Standard()
	a := &app{io: streams, farm: connect.New(streams)}
	a.io.ReportFailedWrites(cancel)
	go func() {
		// This returns at a second signal, which ends the process at once.
		watchSignals(ctx, cancel, signals, a.io.PassInterrupt)
		os.Exit(cmdline.ExitInterrupted) // nodes that this process started end with it
	}()
	// Unlike a command in a test, this command owns its process and may change it.
	os.Exit(a.run(context.WithValue(ctx, node.OwnProcess{}, true), os.Args))
}
