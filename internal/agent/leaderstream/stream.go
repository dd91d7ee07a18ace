package leaderstream

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"farm/internal/api"
)

// Stream is one stream to the leader. One goroutine calls Send and another one calls Recv.
// After an error of either, or when the context of the Dialer ends, both must return soon.
type Stream interface {
	Send(*api.FromWorker) error
	Recv() (*api.ToWorker, error)
	CloseSend() error
}

// progressReporter is a Stream that notices parts of a message. Its leader does not count as silent
// while a large message arrives.
type progressReporter interface {
	// Progressed reports whether data has arrived since the last call. Any goroutine can call it.
	Progressed() bool
}

// Dialer opens a stream to the leader. It is called again after each failure, with
// increasing delays. The stream must end when ctx ends.
type Dialer func(ctx context.Context) (Stream, error)

// Endpoint is a worker that a Connection connects with the leader. Only one of its methods
// runs at a time.
type Endpoint interface {
	// Connected starts a stream. It must call Outbox.BeginHello and return the first
	// message.
	Connected() *api.Hello
	// Handle carries out a message from the leader completely. If the message contains a
	// Welcome, it must call Outbox.Open. It returns false if a new stream is necessary.
	Handle(*api.ToWorker) bool
	// Disconnected ends a stream. It must call Outbox.Close.
	Disconnected()
}

// Reasons for which the worker ends a stream.
var (
	errRestart = errors.New("leaderstream: the worker needs a new stream")
	errSilent  = errors.New("leaderstream: the leader does not answer")
)

// defaultHeartbeat is the interval of heartbeats until the leader chooses one.
const defaultHeartbeat = 200 * time.Millisecond

// maxMissedBeats is the number of heartbeats that a leader can leave unanswered. It
// corresponds to half a lease. So the worker can reach the next leader before that one
// considers it lost.
const maxMissedBeats = 3

// helloTimeout is the time that a leader has for its first answer, if the worker requested
// answers to heartbeats. It doubles up to maxSlowHellos times while leaders exceed it, because
// an overloaded machine would otherwise never connect.
const (
	helloTimeout  = 10 * time.Second
	maxSlowHellos = 2
)

// Connection keeps a worker connected with the leader. Create it with New.
type Connection struct {
	Dial   Dialer
	Worker Endpoint
	Out    *Outbox
	Log    *slog.Logger
	// Echo must be true if the Hello requests answers to heartbeats. Then a stream without
	// answers is replaced after maxMissedBeats.
	Echo bool
	// Fatal reports whether an error makes further streams pointless. Nil means that no
	// error does.
	Fatal func(error) bool
	// Failed receives the reason for the end of each stream, unless Fatal reports that error. This
	// includes a stream that Close or the context of Run has ended. Failed can be nil.
	Failed func(error)

	closed  chan struct{}
	backoff backoff // only Run uses it
	// slowHellos is the number of times that helloTimeout has doubled. Only Run uses it.
	slowHellos int
}

// New returns a connection. It does nothing before Run.
func New(dial Dialer, w Endpoint, out *Outbox, log *slog.Logger) *Connection {
	return &Connection{Dial: dial, Worker: w, Out: out, Log: log, closed: make(chan struct{})}
}

// Close makes Run return after the outbox is empty, or at once if there is no stream. Call
// it only once.
func (c *Connection) Close() {
	close(c.closed)
	c.Out.flush()
}

// Run keeps a stream open. It returns nil when ctx ends, or after Close. It returns an
// error if Fatal reports one.
func (c *Connection) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		err := c.runStream(ctx)
		if c.Fatal != nil && err != nil && c.Fatal(err) {
			return err
		}
		if c.Failed != nil {
			c.Failed(err)
		}
		delay := c.backoff.next(time.Now())
		c.Log.Debug("no stream to the leader", "error", err, "retry_in", delay)
		select {
		case <-ctx.Done():
		case <-c.closed:
			return nil
		case <-time.After(delay):
		}
	}
	return nil
}

func (c *Connection) isClosing() bool {
	select {
	case <-c.closed:
		return true
	default:
		return false
	}
}

// runStream opens one stream and returns the reason for its end.
func (c *Connection) runStream(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stream, err := c.Dial(ctx)
	if err != nil {
		return err
	}
	hello := c.Worker.Connected()
	var sending sync.WaitGroup
	defer func() {
		c.Worker.Disconnected()
		cancel(nil)
		sending.Wait()
	}()
	var silence *silenceTimer
	if c.Echo {
		silence = watchSilence(stream, helloTimeout<<c.slowHellos, cancel)
		defer silence.stop()
	}
	if err := stream.Send(&api.FromWorker{Hello: hello}); err != nil {
		_, err = stream.Recv() // in gRPC, only Recv returns the reason for a broken stream
		return err
	}
	intervals := make(chan time.Duration, 1) // passes each new interval of heartbeats to send
	sending.Go(func() {
		if !c.send(ctx, stream, intervals) {
			cancel(nil)
		}
	})
	return c.receive(ctx, stream, silence, intervals)
}

// receive passes the leader's messages to the worker, and returns the reason why the stream ends.
// silence is nil without Echo.
func (c *Connection) receive(ctx context.Context, stream Stream, silence *silenceTimer, intervals chan time.Duration) error {
	for first := true; ; first = false {
		m, err := stream.Recv()
		silent := errors.Is(context.Cause(ctx), errSilent)
		if first {
			c.recordHello(silent)
		}
		if silent {
			return errSilent
		}
		if err != nil {
			return err
		}
		if interval := newestBeat(m); interval > 0 {
			select {
			case <-intervals: // send has not taken the previous one
			default:
			}
			intervals <- interval
			c.backoff.recordWelcome(interval, time.Now())
		}
		if c.Echo {
			silence.recordMessage(maxMissedBeats * c.backoff.beat)
		}
		if !c.Worker.Handle(m) {
			return errRestart
		}
	}
}

// recordHello records whether the first answer of a leader has exceeded its time.
func (c *Connection) recordHello(slow bool) {
	if slow {
		c.slowHellos = min(c.slowHellos+1, maxSlowHellos)
	} else {
		c.slowHellos = 0
	}
}

// silenceTimer ends a stream whose leader is silent.
type silenceTimer struct {
	progress progressReporter // can be nil

	mu    sync.Mutex
	timer *time.Timer
	limit time.Duration // 0 after stop
}

// watchSilence starts a timer that cancels the stream with errSilent. The given time is the limit
// for the first message.
func watchSilence(s Stream, first time.Duration, cancel context.CancelCauseFunc) *silenceTimer {
	t := &silenceTimer{limit: first}
	t.progress, _ = s.(progressReporter)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.timer = time.AfterFunc(t.limit, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.limit > 0 && t.progress != nil && t.progress.Progressed() {
			t.timer.Reset(t.limit)
		} else {
			cancel(errSilent)
		}
	})
	return t
}

// recordMessage records a whole message. The leader can then be silent for the given time. 0 means
// as long as before.
func (t *silenceTimer) recordMessage(limit time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	// Progressed also clears its flag, so the bytes of this message do not count as progress later.
	if t.progress != nil {
		t.progress.Progressed()
	}
	t.limit = cmp.Or(limit, t.limit)
	t.timer.Reset(t.limit)
}

func (t *silenceTimer) stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.limit = 0
	t.timer.Stop()
}

// newestBeat returns the interval of heartbeats that a message sets, or 0.
func newestBeat(m *api.ToWorker) (beat time.Duration) {
	for _, instruction := range m.Instructions {
		if w := cmp.Or(instruction.GetWelcome(), instruction.GetPace()); w != nil {
			beat = time.Duration(w.Beat)
		}
	}
	return beat
}

// send sends the content of the outbox, and heartbeats if it is empty. It returns true if it has
// sent the last message after Close, so that the leader will end the stream. After a failure it
// returns false.
func (c *Connection) send(ctx context.Context, stream Stream, intervals <-chan time.Duration) bool {
	interval := defaultHeartbeat
	timer := time.NewTimer(interval)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return false
		case interval = <-intervals:
			timer.Reset(jitter(interval)) // many workers get a new interval at the same moment
			continue
		case <-timer.C:
		case <-c.Out.wake:
		}
		m, more := c.Out.take()
		if err := stream.Send(m); err != nil {
			c.Log.Debug("sending to the leader", "error", err)
			return false
		}
		timer.Reset(interval)
		if !more && c.isClosing() && c.Out.isEmpty() {
			return stream.CloseSend() == nil
		}
	}
}
