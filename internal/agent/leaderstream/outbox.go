package leaderstream

import (
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/work/mapjob"
	"farm/internal/work/superstep"
)

const (
	batchBytes = 1 << 20 // size of the reports at which a message is full

	// maxOutputBytes limits the output that waits for the stream. Further output is
	// dropped, so that attempts never wait for the leader.
	maxOutputBytes = 1 << 20
	elementBytes   = 128                  // estimated bytes of the small fields of an element
	tagBytes       = 4                    // estimated bytes of the tag and the length of a field
	sendDelay      = 8 * time.Millisecond // time that messages without urgency wait for others
	// A message with reports waits for up to maxDelays times sendDelay. Without that wait, each
	// short command would cost a log entry. The wait is shorter than the work that a worker gets in
	// advance.
	maxDelays = 6
	// Output of less than delayedOutputBytes is not urgent. If it were sent at once, its message
	// would take the waiting reports along.
	delayedOutputBytes = 16 << 10
)

// Outbox collects messages for the leader. It needs no limit for reports and returns,
// because the leader limits the number of attempts. For output, see maxOutputBytes. When a
// stream ends, the outbox drops its content: the worker still knows it and sends it again
// on the next stream. The methods are safe for concurrent use.
type Outbox struct {
	mu           sync.Mutex
	open         bool            // a stream exists
	helloPending bool            // the Hello of the next stream was created, but the leader has not confirmed it
	next         *api.FromWorker // the next message
	reports      []*api.Complete // reports for the next messages
	outputBytes  int             // bytes of output in next
	wake         chan struct{}   // contains a token if there is something to send
	delayed      bool            // something waits for sendDelay
	timer        *time.Timer     // for sendDelay; nil before its first use
	timerRunning bool
	delays       int // times that sendDelay has passed for the next message

	checkpoints []*api.CheckpointRequest // requests for the next messages
	pieces      []*api.WavePiece         // pieces of the answers on the fast path, for the next messages
}

// NewOutbox returns a closed outbox. It drops all messages until Open.
func NewOutbox() *Outbox {
	return &Outbox{next: &api.FromWorker{}, wake: make(chan struct{}, 1)}
}

// BeginHello must be called before the worker collects the state for a Hello, while that
// state cannot change.
func (o *Outbox) BeginHello() {
	o.reset()
	o.mu.Lock()
	defer o.mu.Unlock()
	o.helloPending = true
}

// Open opens the outbox. Call it when the leader has confirmed the Hello. Returns that were
// added since BeginHello are sent first.
func (o *Outbox) Open() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.open, o.helloPending = true, false
	if len(o.next.Returns) > 0 || len(o.next.Forgot) > 0 {
		o.signal()
	}
}

// Close closes the outbox until the next stream.
func (o *Outbox) Close() { o.reset() }

func (o *Outbox) reset() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.open, o.helloPending = false, false
	o.reports, o.checkpoints, o.pieces = nil, nil, nil
	o.beginMessage()
	select {
	case <-o.wake:
	default:
	}
}

// beginMessage replaces the next message with an empty one. The caller must hold the lock.
func (o *Outbox) beginMessage() {
	o.next = &api.FromWorker{}
	o.outputBytes = 0
	o.delayed, o.delays = false, 0
}

// Add calls the given function to add something to the next message, if a stream is open.
func (o *Outbox) Add(put func(m *api.FromWorker)) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.open {
		put(o.next)
		o.signal()
	}
}

// Use adds the worker's use of processors and memory to the next message. It does not cause a
// message.
func (o *Outbox) Use(u *api.Use) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.open {
		o.next.Use = u
	}
}

// Return tells the leader that the worker gives back an attempt. If a Hello that still
// contains the attempt is on its way, the return follows it. Otherwise the leader would
// wait for the attempt forever.
func (o *Outbox) Return(ref *api.AttemptRef) {
	o.addAlsoDuringHello(func(m *api.FromWorker) { m.Returns = append(m.Returns, ref) })
}

// Forgot tells the leader that the worker no longer holds a namespace. Like Return, it also
// corrects a Hello that is on its way.
func (o *Outbox) Forgot(namespace string) {
	o.addAlsoDuringHello(func(m *api.FromWorker) { m.Forgot = append(m.Forgot, namespace) })
}

func (o *Outbox) addAlsoDuringHello(put func(m *api.FromWorker)) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.open || o.helloPending {
		put(o.next)
	}
	if o.open {
		o.signal()
	}
}

func (o *Outbox) signal() {
	select {
	case o.wake <- struct{}{}:
	default:
	}
}

// signalSoon sends the waiting messages after sendDelay, unless they are sent earlier. In
// that case the timer continues to run, because stopping and starting it each time costs
// more than an unnecessary wake-up.
func (o *Outbox) signalSoon() {
	o.delayed = true
	switch {
	case o.timerRunning:
		return
	case o.timer == nil:
		o.timer = time.AfterFunc(sendDelay, o.delayOver)
	default:
		o.timer.Reset(sendDelay)
	}
	o.timerRunning = true
}

// delayOver runs after sendDelay, and sends the next message or lets it wait once more.
func (o *Outbox) delayOver() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.timerRunning = false
	if !o.delayed {
		return
	}
	o.delays++
	if len(o.reports) > 0 && o.delays < maxDelays {
		o.signalSoon()
		return
	}
	o.signal()
}

// Started tells the leader that an attempt has started. The message is not urgent. Most
// attempts end before it is sent, and then it is omitted.
func (o *Outbox) Started(ref *api.AttemptRef) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.open {
		o.next.Began = append(o.next.Began, ref)
		o.signalSoon()
	}
}

// Report adds the report of an attempt.
func (o *Outbox) Report(c *api.Complete) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.open {
		o.reports = append(o.reports, c)
		o.signal()
	}
}

// ReportSoon is like Report, but can wait for other messages. Use it if the worker has
// other work until the leader answers. Then one message can contain several reports.
func (o *Outbox) ReportSoon(c *api.Complete) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.open {
		o.reports = append(o.reports, c)
		o.signalSoon()
	}
}

// Checkpoint adds a request to save or load a checkpoint.
func (o *Outbox) Checkpoint(request *api.CheckpointRequest) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.open {
		o.checkpoints = append(o.checkpoints, request)
		o.signal()
	}
}

// Answer adds an encoded superstep.Answer. A large one takes many messages, and everything else can
// pass between them.
func (o *Outbox) Answer(encoded superstep.Encoding) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.open {
		return
	}
	for data, rest := range superstep.Pieces(encoded) {
		o.pieces = append(o.pieces, &api.WavePiece{Data: data, Rest: rest})
	}
	o.signal()
}

// Withdraw removes a checkpoint request that was not sent yet.
func (o *Outbox) Withdraw(request *api.CheckpointRequest) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.checkpoints = slices.DeleteFunc(o.checkpoints, func(other *api.CheckpointRequest) bool { return other == request })
}

// Output adds output of an attempt, or drops it if too much is waiting.
func (o *Outbox) Output(output *api.Output) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.open || o.outputBytes+len(output.Data) > maxOutputBytes {
		return
	}
	o.outputBytes += len(output.Data) + elementBytes
	o.next.Outputs = append(o.next.Outputs, output)
	if o.outputBytes < delayedOutputBytes {
		o.signalSoon()
		return
	}
	o.signal()
}

// Progress adds the progress of an attempt and replaces an older one.
func (o *Outbox) Progress(p *api.Progress) {
	o.Add(func(m *api.FromWorker) {
		for _, older := range m.Progress {
			if older.Task == p.Task && older.Attempt == p.Attempt {
				older.Done, older.Total, older.Message = p.Done, p.Total, p.Message
				return
			}
		}
		m.Progress = append(m.Progress, p)
	})
}

// take returns the next message and reports whether more messages are waiting.
func (o *Outbox) take() (m *api.FromWorker, more bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	m = o.next
	o.beginMessage()
	o.removeFinished(m)
	// Reports, checkpoints and a piece fill the message in this order, up to batchBytes.
	n, size := 0, 0
	for n < len(o.reports) && size < batchBytes {
		size += reportSize(o.reports[n])
		n++
	}
	m.Completes = o.reports[:n:n]
	o.reports = o.reports[n:]
	if len(o.reports) == 0 {
		o.reports = nil
	}
	for n = 0; n < len(o.checkpoints) && size < batchBytes; n++ {
		size += proto.Size(o.checkpoints[n])
		m.Checkpoints = append(m.Checkpoints, o.checkpoints[n])
	}
	o.checkpoints = slices.Delete(o.checkpoints, 0, n)
	if len(o.pieces) > 0 && size < batchBytes { // only one, because the codec then sends it without a copy
		m.Pieces = []*api.WavePiece{o.pieces[0]}
		o.pieces = slices.Delete(o.pieces, 0, 1)
	}
	if len(o.reports)+len(o.checkpoints)+len(o.pieces) == 0 {
		return m, false
	}
	o.signal()
	return m, true
}

// removeFinished removes the start of attempts whose reports are also waiting. The report
// implies the start.
func (o *Outbox) removeFinished(m *api.FromWorker) {
	if len(m.Began) == 0 || len(o.reports) == 0 {
		return
	}
	type key struct {
		task    string
		attempt uint32
	}
	reported := make(map[key]bool, len(o.reports))
	for _, c := range o.reports {
		reported[key{c.Task, c.Attempt}] = true
	}
	m.Began = slices.DeleteFunc(m.Began, func(r *api.AttemptRef) bool { return reported[key{r.Task, r.Attempt}] })
}

// reportSize estimates the size of a report in a message.
func reportSize(c *api.Complete) int {
	n := elementBytes + len(c.Bundle) + len(c.Files.GetHashes()) + mapjob.PassedBytes(c.Passed)
	for _, it := range c.Put {
		n += len(it.Key) + len(it.Value) + 2*tagBytes
	}
	for _, k := range c.Delete {
		n += len(k) + tagBytes
	}
	if len(c.Timers)+len(c.Replies)+len(c.Misfits) > 0 {
		n += proto.Size(&api.Complete{Timers: c.Timers, Replies: c.Replies, Misfits: c.Misfits})
	}
	for _, note := range c.Notes {
		n += len(note) + tagBytes
	}
	for _, s := range c.Submits {
		n += proto.Size(s) + tagBytes
	}
	if c.Access != nil {
		n += proto.Size(c.Access)
	}
	return n + OutcomeSize(c.Outcome)
}

// OutcomeSize estimates the size of an outcome in a message.
func OutcomeSize(out *api.Outcome) int {
	if out == nil {
		return 0
	}
	n := elementBytes + len(out.Value) + len(out.Type) + len(out.Stdout) + len(out.Stderr) + len(out.ValueShown) + len(out.ValueMissing)
	n += len(out.StdoutEnd) + len(out.StderrEnd)
	for _, r := range out.Results {
		n += len(r) + tagBytes
	}
	for _, r := range out.Encoded {
		n += len(r) + tagBytes
	}
	for _, r := range out.Exact {
		n += len(r) + tagBytes
	}
	for _, m := range out.Missing {
		n += len(m.GetError().GetMessage()) + elementBytes
	}
	if e := out.Error; e != nil {
		n += len(e.Message) + len(e.Kind)
		for _, s := range e.Stack {
			n += len(s) + tagBytes
		}
	}
	return n
}

// flush sends the waiting messages now, even if there are none.
func (o *Outbox) flush() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.signal()
}

// isEmpty reports whether neither a report nor anything urgent is waiting. Starts of attempts and
// small output that only wait for sendDelay do not count.
func (o *Outbox) isEmpty() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.reports) == 0 && len(o.wake) == 0
}
