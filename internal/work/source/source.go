// Package source has the reasons for which tasks exist, and their rules. The scheduler records the
// source of each task and the kind of its failure. The scheduler, the task index and the clients
// then look their rules up in the table of this package, so a new source needs one row, and a new
// rule one column.
package source

import (
	"fmt"
	"slices"
	"strings"
)

// Source is the reason why a task exists. It never changes, not even in a retry.
type Source uint8

// The sources. Records have these numbers, so a new source comes last.
const (
	Client     Source = iota + 1 // a client's task that can start at once, and is no Call
	Call                         // a client's call of a deployed method that can start at once
	Delayed                      // a client's task or a subtask with a later start that is no Timer
	Schedule                     // a run of a schedule
	Job                          // a batch, fold or subtask of a job
	Subtask                      // submitted by another task, without a namespace
	Message                      // sent to a namespace by another task
	Timer                        // a message with a later start that calls a method
	NamedTimer                   // a timer that its object can replace or cancel
	Request                      // a message whose sender wants a reply
	Reply                        // gives the outcome of a request to its sender
)

// All returns the sources in the order of their numbers.
func All() (list []Source) {
	for s := Client; s.Known(); s++ {
		list = append(list, s)
	}
	return list
}

// Known reports whether the table has a row for the source.
func (s Source) Known() bool { return s >= Client && int(s) < len(table) }

// String returns the name of the source in lists and filters. Named timers share theirs with the
// other timers.
func (s Source) String() string { return table[s].name }

// Names returns each name of a source once.
func Names() (names []string) {
	for _, s := range All() {
		if s != NamedTimer {
			names = append(names, s.String())
		}
	}
	return names
}

// Named returns the first source with a name. For any other text it returns 0, to which no rule
// applies.
func Named(name string) Source {
	i := slices.IndexFunc(table[:], func(r row) bool { return r.name == name })
	return Source(max(i, 0)) // row 0 of the table is empty
}

// CheckFilter returns an error unless the text is empty or names a source.
func CheckFilter(name string) error {
	if name == "" || Named(name).Known() {
		return nil
	}
	return fmt.Errorf("unknown source %.40q: use one of %s", name, strings.Join(Names(), ", "))
}

// Failure is the kind of the newest failure of a task.
type Failure uint8

// The kinds of failure. Records have these numbers.
const (
	Other       Failure = iota // a panic, a timeout, a lost worker, or no failure at all
	Returned                   // the code has returned an error
	Expired                    // the deadline has come
	Dependency                 // the end of another task rules out the start
	Interrupted                // the task was running in the backup from which the farm was restored
	Refused                    // the scheduler has refused the task's change or report
	Skipped                    // earlier jobs of its pipeline lack the results for its inputs
)
