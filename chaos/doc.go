// Package chaos injects faults into a real farm and checks that farm keeps its promises. It is not
// meant for users.
//
// The package consists of five parts:
//
//   - A cluster is a farm of real processes. Proxies between the processes, and between
//     clients and nodes, can cut, slow and break connections without root rights.
//   - A fault changes a cluster, proves that the change happened, and undoes it.
//   - Traffic is a set of clients that keep the cluster busy. They record each call
//     before they send it and after its answer.
//   - Checks compare the recorded calls with the state of the farm and with a model.
//   - A report lists the injected faults, the checks, and the broken promises.
//
// A [Scenario] combines faults and traffic. The seed of a run decides the order of the faults
// and their parameters. If a run finds a violation, its folder stays on disk, with the nodes'
// data, their logs and the history of all calls.
//
// # Conventions
//
//   - A run is one execution of a scenario. The type harness has its state, and most functions get
//     it as h. Start reading at [Scenario.Run].
//   - A function that injects a fault returns its evidence: a text for the report that shows the
//     effect of the fault. Its error means that the harness could not go on. A promise that farm
//     has broken is recorded with h.violate.
//   - A machine is a process of "farm worker". A handler worker is a process that serves the
//     handlers of this package.
//   - A gate is a file or variable for which tasks wait until the harness opens it. It keeps a job
//     from ending before its fault.
//   - A node has a Raft log, and a log file with the output of its process.
//
// The package uses farm only from outside: through its processes, their API and their files.
// It runs on Linux only.
package chaos
