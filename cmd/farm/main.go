// Command farm runs the nodes of a farm, and is the client of a farm on the command line.
// Package tasks offers the same client functions to Go programs.
//
// Data goes to standard output, messages to standard error. The exit codes are constants in
// app.go, and "farm --help" explains them.
//
// Each verb has a file of its name, such as map.go. Groups of verbs are in files such as task.go
// and task_change.go. A verb has a function that returns its *cli.Command and one whose name
// begins with run, which does the work. The flags of a large verb fill a struct, whose method
// validate checks them before anything connects to a farm. submit.go is an example;
// task_options.go has the options that it shares with other verbs.
package main

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"syscall"

	"farm/chaos"
	"farm/worker"
)

// errInterrupted is the cause of the command's context after Ctrl-C or SIGTERM.
var errInterrupted = errors.New("interrupted")

func main() {
	// A worker starts this binary again for the processes that run cells, and chaos starts
	// it again for its handlers. In such a process one of the two calls never returns.
	worker.Child()
	chaos.Worker()
	ctx, cancel := context.WithCancelCause(context.Background())
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	// Without this line, SIGPIPE would end the process when the reader of its output ends,
	// as head does. The failed write ends the command instead, so that it can still cancel
	// its job or stop its nodes.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	a := &app{io: standardIO()}
	a.io.reportFailedWrites(cancel)
	go func() {
		for s := range signals {
			switch {
			case a.passInterrupt(s):
			case ctx.Err() != nil: // a second Ctrl-C. Nodes that this process started end with it
				os.Exit(exitInterrupted)
			default:
				cancel(errInterrupted)
			}
		}
	}()
	a.connect, a.connectRunning = a.connectFarm, connectRunning
	os.Exit(a.run(context.WithValue(ctx, ownProcess{}, true), os.Args))
}
