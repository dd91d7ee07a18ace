package record

import (
	"farm/internal/base/wire"
	"farm/internal/chunk"
)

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
	if c.Host != 0 {
		b = wire.AppendUint(append(b, cmdOnHost), c.Host)
	}
	if len(c.Held) > 0 {
		b = appendAttempts(append(b, cmdHeld), c.Held)
	}
	if !c.Offer.none() {
		b = c.Offer.append(append(b, cmdOffering))
	}
	if len(c.Has) > 0 {
		b = append(b, cmdWorkerWith)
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
	b = wire.AppendUint(wire.AppendString(append(b, cmdSlots), c.Worker), c.Incarnation)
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
	return wire.AppendBool(wire.AppendString(append(b, cmdWorkerIdle), c.Worker), c.Drain)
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
		list = append(list, AttemptRef{r.String(), uint32(r.Uint())})
	}
	return list
}

// Upload stores a chunk of a large value before the command that refers to it. The leader has
// checked that Hash is the hash of Bytes. Repeating an upload extends the lease of the chunk. A
// chunk without references is removed after UploadLease. From the level StatedKinds, an Upload
// without Bytes only extends the lease.
type Upload struct {
	// Owner is the worker that sends the chunk. For a client it is empty or, from the level
	// StatedKinds on, any name that no worker has.
	Owner string
	Hash  chunk.Hash
	Bytes []byte
	// FileBytes is the size of a chunk that the nodes have stored as a file. It replaces Bytes, and
	// needs an UploadIndex and the level ChunkFiles.
	FileBytes   uint64
	UploadIndex uint64 // the state refuses the file if this number is below the mark of FenceUploads
}

// AppendTo implements Command.
func (c *Upload) AppendTo(b []byte) []byte {
	if c.InFile() {
		return c.appendFile(b)
	}
	b = wire.AppendString(append(b, cmdUpload), c.Owner)
	b = append(b, c.Hash[:]...)
	return wire.AppendBytes(b, c.Bytes)
}
