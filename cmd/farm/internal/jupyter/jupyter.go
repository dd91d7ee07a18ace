// Package jupyter is the kernel that runs the cells of a Jupyter notebook in a namespace. The
// kernel keeps no values itself: it reaches the farm through package tasks.
//
// Serve runs a kernel, and Install registers it with Jupyter. Package protocol has the sockets and
// the signed messages, and package catalog recognizes a notebook that was renamed, moved or copied.
//
// A magic is a line such as "%load rows data.csv", which the kernel runs itself. A step is one
// magic, or the Go code between two magics, and a run is the execution of all steps of one cell. A
// scope holds the Go types of a namespace. The memos are the facts about earlier cells that the
// kernel keeps in the farm. A batch run is the execution of a notebook by a program such as
// nbconvert.
//
// The targets are the namespaces in which %%px runs its code, and a choice is the user's text that
// selects them, such as "4" or "c{0..3}". For a number, the kernel creates numbered namespaces,
// which it calls engines, as ipyparallel does. A part is a piece of a list in the binary encoding
// of namespaces. A cell's steps have nothing to do with the step of a group, which %%px submits.
package jupyter

import (
	"context"

	"farm/cmd/farm/internal/view/console"
	"farm/tasks"
)

// MaxPrefix is the greatest length of Config.Prefix, in bytes.
const MaxPrefix = 40

// Config describes one kernel.
type Config struct {
	ConnectionFile string           // the file in which Jupyter names the ports and the key
	Prefix         string           // the beginning of the names of the notebook's namespaces
	Log            *console.Streams // goes to the log of Jupyter, and reports interrupts

	// NewLink is called once. Its argument is the folder of the local farm that has the notebook's
	// values, or "".
	NewLink func(home string) Link
}

// Link is the connection of a kernel to its farm. It must be safe for concurrent use.
type Link interface {
	// Get returns the client. It connects at the first use, and starts a local farm if that does
	// not run.
	Get() (*tasks.Client, error)
	// GetRunning is like Get, but never starts a farm. It returns nil if no farm answers.
	GetRunning(ctx context.Context) *tasks.Client
	// LocalFolder returns the folder of the farm of the last Get, or "" if that farm is not local.
	LocalFolder() string
	// Close closes all clients. The next Get looks for the farm and the token again.
	Close()
}
