// Package relay connects a worker that cannot reach the leader through a node that it can reach.
//
// That node opens a plain connection to the leader, and passes bytes on in both directions. The
// worker makes its own handshake with the leader inside. So the leader checks the worker's token,
// and the node in between adds no rights and reads nothing. The worker's stream and its chunks need
// no further code.
package relay
