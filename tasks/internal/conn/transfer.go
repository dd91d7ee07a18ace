package conn

import "time"

// On a slow link, all answers wait behind a large message, and the node seems silent. Therefore
// the side that receives the message sends empty messages meanwhile, and timeouts count from the
// last progress in either direction.

// congestedAfter is how long the connection's regular question for the members of the cluster
// (askMembers) must have waited before arriving bytes count as a slow transfer. Otherwise the
// answers to that question could hide a stalled call.
const congestedAfter = 2 * checkInterval

// observeTransfer records the progress of a transfer that delays answers. The caller must hold mu.
func (c *Conn) observeTransfer(s *session, now time.Time) {
	receiving := s.probe.Progressed()
	sending := s.nodeReceives
	s.nodeReceives = false
	if !c.awaitsMembers() || now.Sub(c.membersCall.started) < congestedAfter {
		return
	}
	if receiving || sending {
		c.lastTransfer = now
	}
	if receiving {
		// The node closes a connection that is silent and does not answer a ping, and its ping
		// waits behind the large message. So let the session send an empty message, unless one is
		// due already.
		select {
		case s.acknowledge <- struct{}{}:
		default:
		}
	}
}
