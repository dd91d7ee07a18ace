package leaderstream

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"farm/api"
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

// Delays between attempts to reach the leader.
const (
	dialDelayMin = 50 * time.Millisecond
	dialDelayMax = 200 * time.Millisecond // a new leader can be without workers for this long
)

// defaultHeartbeat is the interval of heartbeats until the leader chooses one.
const defaultHeartbeat = 200 * time.Millisecond

// maxMissedBeats is the number of heartbeats that a leader can leave unanswered. It
// corresponds to half a lease. So the worker can reach the next leader before that one
// considers it lost.
const maxMissedBeats = 3

// helloTimeout is the time that a leader has for its first answer, if the worker requested
// answers to heartbeats.
const helloTimeout = 10 * time.Second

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

	closed chan struct{}
}

// New returns a connection. It does nothing before Run.
func New(dial Dialer, w Endpoint, out *Outbox, log *slog.Logger) *Connection {
	return &Connection{Dial: dial, Worker: w, Out: out, Log: log, closed: make(chan struct{})}
}

// Close makes Run return after the outbox is empty, or at once if there is no stream. Call
// it only once.
func (l *Connection) Close() {
	close(l.closed)
	l.Out.flush()
}

// Run keeps a stream open. It returns nil when ctx ends, or after Close. It returns an
// error if Fatal reports one.
func (l *Connection) Run(ctx context.Context) error {
	delay := dialDelayMin
	for ctx.Err() == nil {
		began := time.Now()
		err := l.runStream(ctx)
		if l.Fatal != nil && err != nil && l.Fatal(err) {
			return err
		}
		if time.Since(began) > dialDelayMax {
			delay = dialDelayMin
		}
		l.Log.Debug("no stream to the leader", "error", err, "retry_in", delay)
		select {
		case <-ctx.Done():
		case <-l.closed:
			return nil
		case <-time.After(delay):
		}
		delay = min(2*delay, dialDelayMax)
	}
	return nil
}

func (l *Connection) isClosing() bool {
	select {
	case <-l.closed:
		return true
	default:
		return false
	}
}

// runStream opens one stream and returns the reason for its end.
func (l *Connection) runStream(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	s, err := l.Dial(ctx)
	if err != nil {
		return err
	}
	hello := l.Worker.Connected()
	var sending sync.WaitGroup
	defer func() {
		l.Worker.Disconnected()
		cancel(nil)
		sending.Wait()
	}()
	silence := l.silenceTimer(cancel)
	defer silence.Stop()
	var lease atomic.Int64 // nanoseconds that the leader may be silent
	lease.Store(int64(helloTimeout))
	heard := func() { silence.Reset(time.Duration(lease.Load())) }
	if p, ok := s.(progressReporter); ok && l.Echo {
		sending.Go(func() { watchProgress(ctx, p, heard) })
	}
	if err := s.Send(&api.FromWorker{Hello: hello}); err != nil {
		_, err = s.Recv() // returns the reason
		return err
	}
	beat := make(chan time.Duration, 1)
	sending.Go(func() {
		if !l.send(ctx, s, beat) {
			cancel(nil)
		}
	})
	for {
		m, err := s.Recv()
		if errors.Is(context.Cause(ctx), errSilent) {
			return errSilent
		}
		if err != nil {
			return err
		}
		if wel := welcome(m); wel != nil {
			select {
			case beat <- time.Duration(wel.Beat):
			default:
			}
			lease.Store(maxMissedBeats * wel.Beat)
		}
		if l.Echo {
			heard()
		}
		if !l.Worker.Handle(m) {
			return errRestart
		}
	}
}

// watchProgress calls heard regularly while data arrives, until ctx ends.
func watchProgress(ctx context.Context, p progressReporter, heard func()) {
	tick := time.NewTicker(defaultHeartbeat)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if p.Progressed() {
			heard()
		}
	}
}

// silenceTimer returns the timer that ends a silent stream.
func (l *Connection) silenceTimer(cancel context.CancelCauseFunc) *time.Timer {
	t := time.AfterFunc(helloTimeout, func() { cancel(errSilent) })
	if !l.Echo {
		t.Stop()
	}
	return t
}

func welcome(m *api.ToWorker) *api.Welcome {
	for _, i := range m.Instructions {
		if w := i.GetWelcome(); w != nil {
			return w
		}
	}
	return nil
}

// send sends the content of the outbox, and heartbeats if it is empty. It returns true
// after the last message, when the leader must end the stream.
func (l *Connection) send(ctx context.Context, s Stream, beat <-chan time.Duration) bool {
	every := defaultHeartbeat
	t := time.NewTimer(every)
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return false
		case d := <-beat:
			if d > 0 {
				every = d
			}
			t.Reset(every)
			continue
		case <-t.C:
		case <-l.Out.wake:
		}
		m, more := l.Out.take()
		if err := s.Send(m); err != nil {
			l.Log.Debug("sending to the leader", "error", err)
			return false
		}
		t.Reset(every)
		if !more && l.isClosing() && l.Out.empty() {
			return s.CloseSend() == nil
		}
	}
}
