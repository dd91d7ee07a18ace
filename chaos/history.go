package chaos

import (
	"encoding/json"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// The outcomes of a call.
const (
	outcomeAnswered  = "answered"  // the call returned a result
	outcomeFailed    = "failed"    // the task failed
	outcomeSubmitted = "submitted" // farm acknowledged the task; its end is not known yet
	outcomeRefused   = "refused"   // farm certainly did not execute the call
	outcomeUnknown   = "unknown"   // no answer in time: farm may have executed the call, or may still do so
)

// Op is one call of a client, as the history stores it.
type Op struct {
	N         int           `json:"n"` // position in the history
	Client    int           `json:"client"`
	Kind      string        `json:"kind"`
	Namespace string        `json:"namespace,omitempty"`
	Task      string        `json:"task,omitempty"`     // task ID, chosen by the client
	Arg       int           `json:"arg,omitempty"`      // its meaning depends on Kind
	Expected  int           `json:"expected,omitempty"` // value that a swap replaces
	To        string        `json:"to,omitempty"`       // namespace that receives a payment or messages
	Accounts  []int         `json:"accounts,omitempty"` // accounts in the ledger Namespace; a transfer goes from the first to the second
	Seen      []Account     `json:"seen,omitempty"`     // states in which the call found Accounts
	Sender    string        `json:"sender,omitempty"`   // ID of the task for whose messages the call waits
	Call      time.Duration `json:"call"`               // time since the start of the run
	Return    time.Duration `json:"return,omitempty"`   // like Call, for the answer
	Outcome   string        `json:"outcome,omitempty"`
	Value     int           `json:"value,omitempty"`   // number in the answer
	Failure   string        `json:"failure,omitempty"` // cause of the task's failure
	Attempt   int           `json:"attempt,omitempty"`
	Error     string        `json:"error,omitempty"`
	Line      string        `json:"line,omitempty"` // in a read of an object: names the code that has answered
}

// acked reports whether farm has acknowledged the call.
func (o *Op) acked() bool {
	return o.Outcome == outcomeAnswered || o.Outcome == outcomeFailed || o.Outcome == outcomeSubmitted
}

// isRead reports whether farm answers the call without a write to its log.
func (o *Op) isRead() bool {
	return slices.Contains([]string{opRead, opGet, opBigGet, opPull, opPeek}, o.Kind)
}

// ended reports whether the client knows the outcome of its task. An opAppend is answered at its
// submission, so its client does not.
func (o *Op) ended() bool { return o.acked() && o.Outcome != outcomeSubmitted && o.Kind != opAppend }

// history stores every call of a run. It also writes each call to a file, as one line before
// the call and one line after the answer.
type history struct {
	begun time.Time
	file  *os.File

	mu         sync.Mutex
	ops        []*Op
	err        error // first error of the file
	lastAck    time.Duration
	longestGap time.Duration // longest time between two acknowledgements
	acks       atomic.Int64  // number of acknowledged calls
	waiters    []*ackWaiter
}

// ackWaiter waits for the first acknowledged write that began after a point in time.
type ackWaiter struct {
	after   time.Duration // since the start of the run
	elapsed chan time.Duration
}

func newHistory(path string) (*history, error) {
	f, err := os.Create(path)
	return &history{begun: time.Now(), file: f}, err
}

// now returns the time since the start of the run.
func (h *history) now() time.Duration { return time.Since(h.begun) }

// recordCall records a call before it is sent, and returns it.
func (h *history) recordCall(op *Op) *Op {
	h.mu.Lock()
	defer h.mu.Unlock()
	op.N = len(h.ops)
	op.Call = h.now()
	h.ops = append(h.ops, op)
	h.write(op)
	return op
}

// recordAnswer records the answer to a call. fill sets the outcome under the lock.
func (h *history) recordAnswer(op *Op, fill func(*Op)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	fill(op)
	op.Return = h.now()
	h.write(op)
	if !op.acked() {
		return
	}
	h.acks.Add(1)
	h.longestGap = max(h.longestGap, op.Return-h.lastAck)
	h.lastAck = op.Return
	h.waiters = slices.DeleteFunc(h.waiters, func(w *ackWaiter) bool {
		// An earlier call does not end the wait, and neither does a read.
		if op.Call < w.after || op.isRead() {
			return false
		}
		w.elapsed <- op.Return - w.after
		return true
	})
}

func (h *history) write(op *Op) {
	b, err := json.Marshal(op)
	if err == nil {
		_, err = h.file.Write(append(b, '\n'))
	}
	if err != nil && h.err == nil {
		h.err = err
	}
}

// nextAck returns a channel that receives one duration: the time from now until the
// acknowledgement of a write that began after now.
func (h *history) nextAck() <-chan time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	w := &ackWaiter{after: h.now(), elapsed: make(chan time.Duration, 1)}
	h.waiters = append(h.waiters, w)
	return w.elapsed
}

// restartGap restarts the measurement of the longest time between two acknowledgements.
func (h *history) restartGap() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lastAck, h.longestGap = h.now(), 0
}

func (h *history) calls() []*Op {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.ops)
}

func (h *history) close() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := h.file.Close(); h.err == nil {
		h.err = err
	}
	return h.err
}
