package subprocess

import "time"

// readHold makes the readers of an Output wait before they read its pipes. The zero value lets them
// read at once.
type readHold struct {
	duration time.Duration
	timer    *time.Timer   // ends the hold; nil until output has appeared
	ended    chan struct{} // is created with the timer
}

// Hold leaves the next output in its pipe for a time, or until End. The child can then tell from
// its unread pipe that it has printed something.
func (o *Output) Hold(d time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.hold.end()
	o.drain()
	o.hold.duration = d
}

func (h *readHold) end() {
	if h.timer != nil {
		h.timer.Stop()
		close(h.ended)
	}
	*h = readHold{}
}

// awaitEndOfHold waits until a reader can read. It returns false instead if there is nothing to
// read during a hold. The caller must hold mu, which is free during the wait.
func (o *Output) awaitEndOfHold() bool {
	for o.hold.duration > 0 { // another hold can begin during the wait
		if allEmpty(o.pollFDs[:]) {
			return false
		}
		if o.hold.timer == nil {
			o.startHoldTimer()
		}
		ended := o.hold.ended
		o.mu.Unlock()
		<-ended
		o.mu.Lock()
	}
	return true
}

func (o *Output) startHoldTimer() {
	ended := make(chan struct{})
	o.hold.ended = ended
	o.hold.timer = time.AfterFunc(o.hold.duration, func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		if o.hold.ended == ended {
			o.hold.end()
		}
	})
}
