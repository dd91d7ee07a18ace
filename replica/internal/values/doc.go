// Package values reads and stores the values of namespaces, and limits the memory that large ones
// use. It also plans the writes of transactions, for clients and for workers.
//
// A large value is cut into chunks, which are identified by their hashes and listed in a manifest.
// An uploaded chunk has a lease, which keeps it for a while although nothing refers to it yet.
//
// The package never answers a call, and never runs user source.
package values
