// Package replica implements a node of a farm. A node stores a copy of the log and the state,
// and answers clients. The leader also gives tasks to workers.
//
// Clients can call any node. A follower forwards calls to the leader. While there is no leader,
// it keeps a limited number of calls for a limited time. Every call has an ID from its client,
// so it can be forwarded twice without harm.
//
// The leader remembers some facts that are not in the log: which workers are connected, which
// instructions it has sent them, and which clients wait for which results. These facts can be
// lost at any time. A new leader rebuilds them from the state and from the messages of the
// workers that connect to it.
//
// Type Node starts and stops the parts of a node. Type replica has the log, the state and the data
// folder, type members keeps contact with the other nodes, and type service answers clients and
// workers.
//
// Type keyring recognises the other nodes. authenticate.go recognises clients, and authorize.go
// checks their rights.
//
// A node never runs user source. It parses and checks source only when a client deletes a
// variable or declaration (farm remove), to find out whether something else uses it.
package replica
