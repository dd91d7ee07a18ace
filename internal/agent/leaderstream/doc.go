// Package leaderstream keeps a worker connected with the leader. It opens a stream, opens
// another one when it breaks, combines messages, and sends heartbeats.
//
// The package knows the protocol of the stream but nothing about attempts. At the start of each
// stream, a [Connection] asks its [Endpoint] for the current state. So a broken stream loses no
// information. The worker's first message on a stream is a Hello, and the leader confirms it with a
// Welcome. A lease is the time for which a worker can be silent before the leader considers it
// lost.
package leaderstream
