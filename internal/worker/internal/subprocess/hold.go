package subprocess

import "time"

// hold makes the readers of an Output wait before they read its pipes. The zero value lets them
// read at once.
type hold struct {
	duration time.Duration
	timer    *time.Timer   // ends the hold; nil until output has appeared
	ended    chan struct{} // is created with the timer
}

// Hold leaves the next output in its pipe for a time, or until End. The child can then tell from
// its unread pipe that it has printed something.
func (r *Output) Hold(d time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.hold.end()
	r.drain()
	r.hold.duration = d
}

func (h *hold) end() {
	if h.timer != nil {
		h.timer.Stop()
		close(h.ended)
	}
	*h = hold{}
}

// awaitEndOfHold waits until a reader can read. It returns false instead if there is nothing to
// read during a hold. The caller must hold mu, which is free during the wait.
func (r *Output) awaitEndOfHold() bool {
	for r.hold.duration > 0 { // another hold can begin during the wait
		if allEmpty(r.polled[:]) {
			return false
		}
		if r.hold.timer == nil {
			r.startHoldTimer()
		}
		ended := r.hold.ended
		r.mu.Unlock()
		<-ended
		r.mu.Lock()
	}
	return true
}

func (r *Output) startHoldTimer() {
	ended := make(chan struct{})
	r.hold.ended = ended
	r.hold.timer = time.AfterFunc(r.hold.duration, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.hold.ended == ended {
			r.hold.end()
		}
	})
}
