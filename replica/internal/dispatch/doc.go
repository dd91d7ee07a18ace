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
// A worker machine gets the capability level:N for each feature level that it supports. Tasks can
// require such a capability, and a task that a machine of the last release would misread must do
// so.
package dispatch
