// Package api contains the messages and services between clients, nodes and workers. They are
// generated from farm.proto. The package also defines the limits that both sides of a connection
// must know.
package api

//go:generate go run ./generate

// ClusterKey is a key in the metadata of a call. Its value is the ID of the cluster that the
// caller wants to reach. A node of another cluster refuses the call with codes.FailedPrecondition.
const ClusterKey = "farm-cluster"

// LeaderKey is a key in the trailer of a call. If a worker connects to a node that is not the
// leader, its value is the address of the leader. A call of Relay has that address in its metadata.
const LeaderKey = "farm-leader"

// WorkerKey is a key in the metadata of a call for chunks. Its value is the name of the worker
// machine that calls.
const WorkerKey = "farm-worker"

// MaxMessage is the size of the largest message that a receiver accepts, in bytes. Senders split
// larger batches.
const MaxMessage = 8 << 20

// MaxWorkerMessage is the size of the largest message to a worker, in bytes. Such a message can
// contain a whole namespace.
const MaxWorkerMessage = 48 << 20

// MaxReadVariables is the greatest number of keys in one ReadVariables.
const MaxReadVariables = 10_000
