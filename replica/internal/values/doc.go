// Package values reads and stores the values of namespaces, and limits the memory that large ones
// use. It also plans the writes of transactions, for clients and for workers. It never answers a
// call, and never runs user source.
package values
