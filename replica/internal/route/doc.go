// Package route is the one place that routes the requests of clients and workers. For each request,
// a Router does this:
//
//  1. It authenticates the caller, and checks that the caller may use the gRPC method.
//  2. It authorizes each call that this node will answer. Package security has the rules.
//  3. It passes the request to a part of this node, or forwards it to the leader.
//
// While there is no leader, the router keeps a limited number of calls for a limited time. It
// repeats a call that was refused from a state that may be behind. Every call has an ID from its
// client, so it can be forwarded or repeated without harm. The router also relays the bytes of
// workers that cannot reach the leader, and holds requests back while the state is below the floor,
// the lowest feature level at which a node serves.
//
// Budgets limit the memory that all streams together hold. A request or answer takes credit from a
// budget while it is in memory, and waits or is refused if there is none. Tokens that may only read
// have further budgets, and a server of their own ([ReaderServer]).
//
// The router also serves the worker of this node, and attaches it without a connection while the
// node leads.
//
// The package never carries out a call.
package route
