// Package route is the one place that routes the requests of clients and workers. For each request,
// a Router does this:
//
//  1. It authenticates the caller, and checks that the caller may use the gRPC method.
//  2. It authorizes each call that this node will answer. Package security has the rules.
//  3. It passes the request to a part of this node, or forwards it to the leader.
//
// router.go has these decisions, and parts.go and getchunks.go those for chunks. While there is no
// leader, forward.go keeps a limited number of calls for a limited time. doubt.go repeats a call
// that was refused from a state that may be behind. Every call has an ID from its client, so it can
// be forwarded or repeated without harm. relay.go passes on the bytes of workers that cannot reach
// the leader. budget.go and requests.go limit what all streams together hold. readers.go, meter.go
// and frames.go do so for the incoming messages of tokens that may only read. floor.go holds
// requests back while the state has too low a feature level.
//
// ownworker.go serves the worker of this node, and ownpipe.go attaches it without a connection
// while the node leads.
//
// The package never carries out a call.
package route
