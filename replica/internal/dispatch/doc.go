// Package dispatch is the leader's side of the worker streams. It admits workers, sends them their
// instructions, proposes their reports and gives up silent ones. It also proposes the commands that
// follow from time: ticks and schedules.
//
// Which workers are connected, and which instructions they have received, is not in the log. A new
// leader rebuilds that from the state and from the messages of the workers that connect to it.
//
// The package never decides which worker gets a task, because the scheduler does. Package leases
// has the rules for sessions, leases and fast-path runs.
//
// A worker's stream passes through these files:
//
//   - workerstream.go admits the worker, and opens and ends its session.
//   - session.go receives the worker's messages, and sends the instructions in its outbox.
//   - report.go checks the report of an attempt, and proposereport.go proposes it.
//
// dispatch.go has the loop that acts on time.
//
// A worker machine, which runs "farm worker", gets the capability level:N for each feature level
// that it supports. A task that a machine of the last release would misread must require such a
// capability.
package dispatch
