package record

import "farm/internal/base/wire"

// This file has the commands with which workers register, change their capacity, give attempts
// back, or are declared lost.

// WorkerUp registers a worker or a new incarnation of it. Tasks that the older incarnation had
// are queued again. Repeating the command changes nothing.
type WorkerUp struct {
	Worker      string
	Incarnation uint64 // a restart of the worker raises it
	Node        string // node to which the worker belongs, or empty
	Slots       uint32
	Has         []string // labels and handlers in the form of TaskOptions.Needs, sorted
	Offer       Offer    // its resources and lifetime; needs the level Resources, unless it is zero
	// Held has the attempts that the worker has begun and still has. Those that the farm has
	// counted as lost can continue. It needs the level ReturningWorkers, unless it is empty.
	Held []AttemptRef
	// Host is equal for the workers of one machine. It lets retries avoid that machine from the
	// first assignment on. It needs the level SickMachines, unless it is 0.
	Host uint64
}

// AppendTo implements Command.
func (c *WorkerUp) AppendTo(b []byte) []byte {
	// The optional fields come first, each behind its prefix.
	if c.Host != 0 {
		b = wire.AppendUint(append(b, cmdOnHost), c.Host)
	}
	if len(c.Held) > 0 {
		b = appendAttempts(append(b, cmdHeldAttempts), c.Held)
	}
	if !c.Offer.none() {
		b = c.Offer.append(append(b, cmdOffering))
	}
	if len(c.Has) > 0 {
		b = append(b, cmdWorkerUpLabels)
	} else {
		b = append(b, cmdWorkerUp)
	}
	b = wire.AppendString(b, c.Worker)
	b = wire.AppendUint(b, c.Incarnation)
	b = wire.AppendString(b, c.Node)
	b = wire.AppendUint(b, uint64(c.Slots))
	if len(c.Has) > 0 {
		b = AppendStrings(b, c.Has)
	}
	return b
}

func readWorkerUp(cmdType byte, r *wire.Reader) *WorkerUp {
	c := &WorkerUp{Worker: r.String(), Incarnation: r.Uint(), Node: r.String(), Slots: uint32(r.Uint())}
	if cmdType == cmdWorkerUpLabels {
		c.Has = ReadStrings(r)
	}
	return c
}

// isWorkerUpType reports whether the fields of a WorkerUp follow a type byte, without a further
// prefix.
func isWorkerUpType(cmdType byte) bool { return cmdType == cmdWorkerUp || cmdType == cmdWorkerUpLabels }

// decodeOnHost decodes a host and the WorkerUp to which it belongs.
func decodeOnHost(r *wire.Reader) (Command, error) {
	host, cmdType := r.Uint(), r.Byte()
	canFollow := cmdType == cmdHeldAttempts || cmdType == cmdOffering || isWorkerUpType(cmdType)
	if host == 0 || !canFollow {
		return nil, wire.ErrCorrupt
	}
	c, err := DecodeCommandOfType(r, cmdType)
	if up, ok := c.(*WorkerUp); ok {
		up.Host = host
	}
	return c, err
}

// decodeHeld decodes the attempts that a worker holds, and the WorkerUp to which they belong.
func decodeHeld(r *wire.Reader) (Command, error) {
	held, cmdType := readAttempts(r), r.Byte()
	canFollow := cmdType == cmdOffering || isWorkerUpType(cmdType)
	if len(held) == 0 || !canFollow {
		return nil, wire.ErrCorrupt
	}
	c, err := DecodeCommandOfType(r, cmdType)
	if up, ok := c.(*WorkerUp); ok {
		up.Held = held
	}
	return c, err
}

// decodeOffering decodes an offer and the WorkerUp to which it belongs.
func decodeOffering(r *wire.Reader) (Command, error) {
	offer, cmdType := readOffer(r), r.Byte()
	if offer.none() || !isWorkerUpType(cmdType) {
		return nil, wire.ErrCorrupt
	}
	c, err := DecodeCommandOfType(r, cmdType)
	if up, ok := c.(*WorkerUp); ok {
		up.Offer = offer
	}
	return c, err
}

// WorkerLost removes an incarnation of a worker, because the leader no longer considers it
// alive. Its tasks are queued again. The attempts in Began had started, so the loss can count
// against their tasks, unless the log has given the worker a newer attempt since. If Guess is set,
// the leader does not know which tasks had started, and Step assumes the first assigned ones, one
// for each slot.
type WorkerLost struct {
	Worker      string
	Incarnation uint64
	Guess       bool
	Began       []AttemptRef
	Cause       string
}

// AppendTo implements Command.
func (c *WorkerLost) AppendTo(b []byte) []byte { return c.append(append(b, cmdWorkerLost)) }

// append encodes the fields without a type byte, because WorkerSilent has them too.
func (c *WorkerLost) append(b []byte) []byte {
	b = wire.AppendString(b, c.Worker)
	b = wire.AppendUint(b, c.Incarnation)
	b = wire.AppendBool(b, c.Guess)
	return wire.AppendString(appendAttempts(b, c.Began), c.Cause)
}

func readWorkerLost(r *wire.Reader) *WorkerLost {
	return &WorkerLost{Worker: r.String(), Incarnation: r.Uint(), Guess: r.Bool(), Began: readAttempts(r), Cause: r.String()}
}

// WorkerSlots changes the number of slots of a worker. A worker reports fewer slots while a
// handler does not return although its attempt has ended. A worker with 0 slots gets no tasks.
type WorkerSlots struct {
	Worker      string
	Incarnation uint64
	Slots       uint32
}

// AppendTo implements Command.
func (c *WorkerSlots) AppendTo(b []byte) []byte {
	b = append(b, cmdWorkerSlots)
	b = wire.AppendString(b, c.Worker)
	b = wire.AppendUint(b, c.Incarnation)
	return wire.AppendUint(b, uint64(c.Slots))
}

// DrainWorker drains a worker until it is lost or starts again, or ends the draining. From the
// level ReturningWorkers on, operators use OrderWorker instead.
type DrainWorker struct {
	Worker string
	Drain  bool
}

// AppendTo implements Command.
func (c *DrainWorker) AppendTo(b []byte) []byte {
	b = append(b, cmdDrainWorker)
	b = wire.AppendString(b, c.Worker)
	return wire.AppendBool(b, c.Drain)
}

// Return gives back attempts that a worker has not started or will not finish, so that other
// workers can run them. It does not count against the tasks.
type Return struct {
	Worker         string
	Incarnation    uint64
	LacksNamespace bool // the worker could not load the namespace; false: it had no free slot
	Attempts       []AttemptRef
}

// AppendTo implements Command.
func (c *Return) AppendTo(b []byte) []byte {
	b = append(b, cmdReturn)
	b = wire.AppendString(b, c.Worker)
	b = wire.AppendUint(b, c.Incarnation)
	b = wire.AppendBool(b, c.LacksNamespace)
	return appendAttempts(b, c.Attempts)
}

// AttemptRef identifies an attempt of a task.
type AttemptRef struct {
	Task   string
	Number uint32
}

func appendAttempts(b []byte, list []AttemptRef) []byte {
	b = wire.AppendUint(b, uint64(len(list)))
	for _, a := range list {
		b = wire.AppendUint(wire.AppendString(b, a.Task), uint64(a.Number))
	}
	return b
}

func readAttempts(r *wire.Reader) (list []AttemptRef) {
	for range r.Count() {
		list = append(list, AttemptRef{Task: r.String(), Number: uint32(r.Uint())})
	}
	return list
}
