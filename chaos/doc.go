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
// The package uses farm only from outside: through its processes, their API and their files.
// It runs on Linux only.
package chaos
