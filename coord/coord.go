package coord

// The engine also compiles this file for cells (see Source), and then supplies the hooks wait,
// waitForRoom, recordPut and recordClose. For compiled programs, doc.go defines these hooks.
//
// In a cell, wait(cond) returns at once if cond is true. Otherwise it ends the attempt without any
// effect, and the task starts again later. So the code after a wait can rely on its condition.

// Mailbox is a queue of messages. The zero value is empty.
type Mailbox[T any] struct{ Messages []T }

// Put adds a message.
func (m *Mailbox[T]) Put(message T) {
	m.Messages = append(m.Messages, message)
	recordPut()
}

// Take waits for a message, and removes and returns the oldest one.
func (m *Mailbox[T]) Take() T {
	wait(len(m.Messages) > 0)
	return takeFirst(&m.Messages)
}

// Len returns the number of messages.
func (m *Mailbox[T]) Len() int { return len(m.Messages) }

func takeFirst[T any](list *[]T) T {
	first := (*list)[0]
	*list = (*list)[1:]
	return first
}

// Channel is a queue of at most Capacity values. A Capacity of 0 counts as 1.
type Channel[T any] struct {
	Capacity int
	Values   []T
	Closed   bool
}

func (c *Channel[T]) full() bool { return len(c.Values) >= max(c.Capacity, 1) }

// Send waits for room and adds a value. It panics if the channel is closed.
func (c *Channel[T]) Send(value T) {
	if c.Closed {
		panic("coord: send on a closed channel")
	}
	waitForRoom(!c.full())
	c.Values = append(c.Values, value)
}

// Receive waits for a value, and removes and returns the oldest one. ok is false if the channel is
// closed and empty.
func (c *Channel[T]) Receive() (value T, ok bool) {
	wait(len(c.Values) > 0 || c.Closed)
	if len(c.Values) == 0 {
		return value, false
	}
	return takeFirst(&c.Values), true
}

// Close marks the end of the values. In a task that was sent as a message, Close takes effect
// only after the earlier messages of the same sender that still wait for room in Send.
func (c *Channel[T]) Close() {
	c.Closed = true
	recordClose(c.full())
}

// Barrier lets a number of parties work in rounds. Each party calls Arrive at the end of a task,
// and Wait at the beginning of its next one.
type Barrier struct {
	Parties int
	Arrived int // parties that have arrived in the current round
	Rounds  int // complete rounds
}

// Arrive counts a party. It returns the number of the round, beginning with 1.
func (b *Barrier) Arrive() (round int) {
	if b.Parties < 1 {
		panic("coord: Parties must be at least 1")
	}
	round = b.Rounds + 1
	b.Arrived++
	if b.Arrived >= b.Parties {
		b.Arrived, b.Rounds = 0, round
	}
	return round
}

// Wait waits until all parties have arrived in a round.
func (b *Barrier) Wait(round int) { wait(b.Rounds >= round) }

// Semaphore holds permits. One task acquires them, and a later one releases them.
type Semaphore struct{ Permits int }

// Acquire waits for n permits and takes them.
func (s *Semaphore) Acquire(n int) {
	wait(s.Permits >= n)
	s.Permits -= n
}

// Release returns n permits.
func (s *Semaphore) Release(n int) { s.Permits += n }

// Counter is a number for which tasks can wait.
type Counter struct{ Value int }

// Add adds n and returns the new value.
func (c *Counter) Add(n int) int {
	c.Value += n
	return c.Value
}

// Wait waits until the value is at least n.
func (c *Counter) Wait(n int) { wait(c.Value >= n) }

// Reduction combines one value of each party in each round, and gives all of them the result, like
// allreduce in MPI. It combines the values in the order of the parties, so that a sum of floats
// does not depend on the order of arrival.
type Reduction[T any] struct {
	Parties int
	Parts   map[int]T // values of the current round, by party
	Rounds  int       // complete rounds
	Value   T         // result of the newest complete round
}

// Add contributes the value of a party, which is a number from 0 to Parties-1. It returns the
// number of the round, beginning with 1. If the party has already contributed, Add waits for the
// next round.
func (r *Reduction[T]) Add(party int, value T, combine func(a, b T) T) (round int) {
	if party < 0 || party >= r.Parties {
		panic("coord: the party must be a number from 0 to Parties-1")
	}
	_, contributed := r.Parts[party]
	wait(!contributed)
	if r.Parts == nil {
		r.Parts = map[int]T{}
	}
	r.Parts[party] = value
	round = r.Rounds + 1
	if len(r.Parts) == r.Parties {
		r.Value = r.Parts[0]
		for i := 1; i < r.Parties; i++ {
			r.Value = combine(r.Value, r.Parts[i])
		}
		r.Parts, r.Rounds = nil, round
	}
	return round
}

// Result waits until a round is complete, and returns its result. It panics if a later round has
// replaced the result.
func (r *Reduction[T]) Result(round int) T {
	wait(r.Rounds >= round)
	if r.Rounds > round {
		panic("coord: a later round has replaced the result")
	}
	return r.Value
}

// WorkList holds items for several parties, whose work can add more items. The zero value is empty.
type WorkList[T any] struct {
	Items []T
	Taken int // number of items between Take and Done
}

// Add adds items.
func (w *WorkList[T]) Add(items ...T) { w.Items = append(w.Items, items...) }

// Take waits for an item and returns it. The party must call Done after its work. ok is false if no
// item is left, and no party still works on an item.
func (w *WorkList[T]) Take() (item T, ok bool) {
	wait(len(w.Items) > 0 || w.Taken == 0)
	if len(w.Items) == 0 {
		return item, false
	}
	w.Taken++
	return takeFirst(&w.Items), true
}

// Done ends the work on an item.
func (w *WorkList[T]) Done() {
	if w.Taken == 0 {
		panic("coord: Done without Take")
	}
	w.Taken--
}

// Wait waits until all work is done.
func (w *WorkList[T]) Wait() { wait(len(w.Items) == 0 && w.Taken == 0) }
