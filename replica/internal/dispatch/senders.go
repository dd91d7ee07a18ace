package dispatch

import "context"

// Each stream of a worker has a store.Sender, which queues its reports for the log. That queue can
// outlive the stream. A supervisor restarts a crashed worker at once, and the Hello of the new
// process would make the queued reports stale, so that their tasks would run again. The Hello
// therefore waits for the queue. The worker's lease does not end while reports are queued either
// (Dispatcher.delaysWorker).

// awaitEarlierReports waits until the queued commands of a worker's previous stream are in the log.
func (d *Dispatcher) awaitEarlierReports(ctx context.Context, worker string) error {
	d.mu.Lock()
	sender := d.senders[worker]
	d.mu.Unlock()
	if sender == nil {
		return nil
	}
	return sender.Flush(ctx)
}

// forgetSender forgets the sender of a stream that has ended, as soon as its queue is empty.
func (d *Dispatcher) forgetSender(sess *session) {
	_ = sess.sender.Flush(d.life.Ctx) // it fails only if the node stops
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.senders[sess.Worker()] == sess.sender { // otherwise a newer stream has replaced it
		delete(d.senders, sess.Worker())
	}
}
