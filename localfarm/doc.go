// Package localfarm runs a farm on this machine: several node processes of the same
// program, with their data, addresses and logs in one folder.
//
// Use it for everything that needs its own farm: "farm dev", commands without the address
// of a farm, tests that kill processes, and measurements. It requires Linux and a program
// with the farm command "node". It never affects processes that it did not start, and it
// never changes the data of nodes.
//
// [Cluster.Chaos] kills nodes and a worker under a load of your own. docs/testing.md has a
// complete test.
//
// The folder contains, for i from 1:
//
//	lock          locked (flock) while a process runs the farm
//	users         locked (shared) by commands that use the farm of another process
//	nodes.json    the nodes and their usual addresses
//	cluster.json  addresses and process IDs; exists only while the farm is ready
//	secret        the token of the farm, unless it is open
//	running/      copies of the token that clients find by address while the farm runs
//	n<i>/         data of a node
//	n<i>.log      log of a node
package localfarm
