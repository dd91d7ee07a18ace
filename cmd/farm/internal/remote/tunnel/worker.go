package tunnel

import (
	"bufio"
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/yamux"
)

const (
	// maxEvents limits the lines that wait for a session. Later ones are dropped.
	maxEvents = 256
	// maxLineBytes limits the text of an event.
	maxLineBytes = 16 << 10
	// leaveTimeout is the time in which the client must read the last event.
	leaveTimeout = 3 * time.Second
	// inheritedSocket is the file descriptor of the worker's socket.
	inheritedSocket = 3
)

// Worker is the end of the tunnel in the worker's process. Each run of Attach connects to its
// socket, and begins a session with the client that replaces the previous one. A session carries
// orders from the client, events to it, and the worker's connections to the nodes.
type Worker struct {
	// Token is the token from the client, or empty.
	Token string
	// Draining ends when the worker must take no more tasks, and Ending when it must also return
	// its attempts.
	Draining, Ending context.Context

	hello      Hello
	drain, end context.CancelFunc
	events     chan Event

	mu         sync.Mutex
	session    *yamux.Session // nil between sessions
	changed    chan struct{}  // closed when session changes
	hadSession bool           // a session has begun
}

// Inherit returns the end of the tunnel in a process that Attach has started.
func Inherit() (*Worker, error) {
	file := os.NewFile(inheritedSocket, "socket")
	listener, err := net.FileListener(file)
	socket, ok := listener.(*net.UnixListener)
	if !ok {
		return nil, errors.Join(fmt.Errorf("only --ssh can start a worker with --%s", WorkerFlag), err)
	}
	_ = file.Close()
	var hello Hello
	if err := receive(os.Stdin, &hello); err != nil {
		return nil, err
	}
	return listen(socket, hello), nil
}

func listen(socket *net.UnixListener, hello Hello) *Worker {
	w := &Worker{Token: hello.Token, hello: hello, events: make(chan Event, maxEvents), changed: make(chan struct{})}
	w.Ending, w.end = context.WithCancel(context.Background())
	w.Draining, w.drain = context.WithCancel(w.Ending)
	go func() {
		for {
			conn, err := socket.AcceptUnix()
			if errors.Is(err, net.ErrClosed) {
				return
			} else if err != nil { // the process may lack file descriptors for a moment
				time.Sleep(pingEvery)
				continue
			}
			go w.serveAttach(conn)
		}
	}()
	return w
}

// InAllocation reports whether the worker has an allocation of Slurm to itself. w can be nil.
func (w *Worker) InAllocation() bool { return w != nil && w.hello.Allocation != "" }

// serveAttach serves one call of Attach.
func (w *Worker) serveAttach(conn *net.UnixConn) {
	defer conn.Close()
	link := w.hello.withSilenceLimit(conn)
	var request attachRequest
	if checkOwner(conn) != nil || receive(link, &request) != nil {
		return
	}
	if subtle.ConstantTimeCompare([]byte(request.Key), []byte(w.hello.Key)) != 1 {
		return
	}
	if request.Farewell {
		w.end()
		return
	}
	session, err := yamux.Server(link, sessionConfig())
	if err != nil {
		return
	}
	defer session.Close()
	control, err := session.Accept()
	if err != nil {
		return
	}
	first := w.beginSession(session)
	defer w.forgetSession(session)
	go w.sendEvents(control, first, session.CloseChan())
	w.followOrders(control)
}

// beginSession makes a session the current one, and returns its first event. The client has given
// up any earlier session.
func (w *Worker) beginSession(session *yamux.Session) Event {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.session != nil {
		_ = w.session.Close()
	}
	w.setSession(session)
	if w.hadSession {
		return Event{Kind: Resumed}
	}
	w.hadSession = true
	return Event{Kind: Started}
}

func (w *Worker) forgetSession(session *yamux.Session) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.session == session {
		w.setSession(nil)
	}
}

// setSession replaces the session. The caller must hold the lock.
func (w *Worker) setSession(session *yamux.Session) {
	w.session = session
	close(w.changed)
	w.changed = make(chan struct{})
}

// currentSession returns the session, or nil, and a channel that is closed when it changes.
func (w *Worker) currentSession() (*yamux.Session, <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.session, w.changed
}

// sendEvents sends events until the session is over.
func (w *Worker) sendEvents(control io.Writer, event Event, closed <-chan struct{}) {
	for send(control, event) == nil {
		select {
		case event = <-w.events:
		case <-closed:
			return
		}
	}
}

// followOrders follows orders until the session is over.
func (w *Worker) followOrders(control io.Reader) {
	orders := bufio.NewReader(control)
	var o Order
	for receive(orders, &o) == nil {
		if o == End {
			w.end()
		}
		w.drain() // each order implies Drain
	}
}

// EndAfterAbsence cancels the context Ending when the worker has had no session for the given time.
func (w *Worker) EndAfterAbsence(limit time.Duration) {
	go func() {
		for w.Ending.Err() == nil {
			session, changed := w.currentSession()
			var expired <-chan time.Time
			if session == nil {
				expired = time.After(limit)
			}
			select {
			case <-expired:
				w.end()
			case <-changed:
			case <-w.Ending.Done():
			}
		}
	}()
}

// Dial connects to a node through the client. Without a session it waits for the next one.
func (w *Worker) Dial(ctx context.Context, addr string) (net.Conn, error) {
	session, changed := w.currentSession()
	for session == nil {
		select {
		case <-ctx.Done():
			return nil, errors.New("the connection of ssh is broken")
		case <-changed:
		}
		session, changed = w.currentSession()
	}
	s, err := session.OpenStream()
	if err != nil {
		return nil, err
	}
	conn := stream{s}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	var refusal string // the client's error of dialing the node, or empty
	if err = send(conn, addr); err == nil {
		err = receive(conn, &refusal)
	}
	if err == nil && refusal != "" {
		err = errors.New(refusal)
	}
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	return conn, nil
}

// Lines returns a writer that turns whole lines into events of a kind. It never waits.
func (w *Worker) Lines(kind EventKind) io.Writer { return lineWriter{w.events, kind} }

type lineWriter struct {
	events chan<- Event
	kind   EventKind
}

func (l lineWriter) Write(b []byte) (int, error) {
	for line := range strings.Lines(string(b)) {
		line = strings.TrimSuffix(line, "\n")
		select {
		case l.events <- Event{Kind: l.kind, Text: line[:min(len(line), maxLineBytes)]}:
		default:
		}
	}
	return len(b), nil
}

// Leave sends the last event, and waits briefly until the client has read it and closed the
// session.
func (w *Worker) Leave(last Event) {
	timeout := time.After(leaveTimeout)
	select {
	case w.events <- last:
	case <-timeout:
		return
	}
	for {
		session, changed := w.currentSession()
		// Without a session, unsent events wait for the next one, unless the worker must end.
		if session == nil && (len(w.events) == 0 || w.Ending.Err() != nil) {
			return
		}
		select {
		case <-changed:
		case <-timeout:
			return
		}
	}
}
