// Package coord has types with which tasks exchange values and wait for each other. Cells import it
// as "farm/coord", and keep the values in the variables of a namespace:
//
//	farm exec office 'import "farm/coord"; var Inbox coord.Mailbox[string]'
//	farm submit -c 'import "ns/office"; office.Inbox.Take()' &
//	farm submit -c 'import "ns/office"; office.Inbox.Put("hello")'
//
// The types need no locks, because each task is a transaction. A method that waits calls farm.Wait:
// the attempt ends without any effect, and the task starts again from its beginning when one of its
// namespaces has changed. So a task cannot wait for the answer to one of its own changes. Make the
// change in one task, and wait in the next.
//
// Compiled programs can use the types with tasks.Tx. There a method panics instead of waiting.
package coord

import _ "embed"

// Source is the code of the types, which the engine compiles for cells.
//
//go:embed coord.go
var Source string

// wait is the hook for compiled programs, which cannot wait. In cells, it is farm.Wait.
func wait(cond bool) {
	if !cond {
		panic("coord: only cells can wait")
	}
}

// In cells, the engine replaces these hooks too. There they also tell the scheduler how a task
// uses a mailbox or a channel.

func waitForRoom(room bool) { wait(room) }
func recordPut()            {}
func recordClose(bool)      {}
