// Package leaderstream keeps a worker connected with the leader. It opens a stream, opens
// another one when it breaks, combines messages, and sends heartbeats.
//
// The package knows the protocol of the stream but nothing about attempts. At the start of
// each stream, a [Connection] asks its [Endpoint] for the current state. So a broken stream
// loses no information.
package leaderstream
