// Package protocol is a kernel's side of Jupyter's messaging protocol: the five ZeroMQ sockets, and
// signed messages. It knows nothing about farms.
//
// Requests arrive on the sockets shell and control. The socket iopub publishes their output to all
// subscribers, heartbeat echoes each message, and stdin is unused.
package protocol

import (
	"encoding/json"
	"strings"
	"time"

	"github.com/go-zeromq/zmq4"
)

// maxQueued is the number of requests that can wait on a channel. Further ones wait in their
// connection.
const maxQueued = 4096

// Server has the sockets of a kernel. It answers heartbeats and greets subscribers by itself.
type Server struct {
	// Shell and Control deliver the requests of these channels.
	Shell, Control <-chan *Request

	codec   *Codec
	log     func(format string, args ...any)
	sockets []*socket
	iopub   *socket
	closed  chan struct{}
}

// Request is a message of a client.
type Request struct {
	*Message
	Received time.Time

	server *Server
	socket *socket
	peer   *peer
}

// Listen opens the sockets. log gets a line for each refused message.
func Listen(c Config, log func(format string, args ...any)) (*Server, error) {
	return listen(c, log, stallTimeout)
}

// listen is Listen with the timeout for a stalled peer, which tests shorten.
func listen(c Config, log func(string, ...any), timeout time.Duration) (*Server, error) {
	shell, control := make(chan *Request, maxQueued), make(chan *Request, maxQueued)
	s := &Server{Shell: shell, Control: control, codec: NewCodec(c.Key), log: log, closed: make(chan struct{})}
	s.iopub = &socket{kind: zmq4.XPub, receive: s.welcome}
	for _, endpoint := range []struct {
		port   int
		socket *socket
	}{
		{c.IOPub, s.iopub},
		{c.Shell, s.router(shell)},
		{c.Control, s.router(control)},
		{c.Stdin, &socket{kind: zmq4.Router, receive: func(*peer, [][]byte) {}}}, // cells read no input
		{c.Heartbeat, &socket{kind: zmq4.Rep, receive: (*peer).send}},
	} {
		listener, err := c.listen(endpoint.port)
		if err != nil {
			s.Close()
			return nil, err
		}
		endpoint.socket.listener = listener
		endpoint.socket.log = log
		endpoint.socket.timeout = timeout
		s.sockets = append(s.sockets, endpoint.socket)
		endpoint.socket.running.Go(endpoint.socket.accept)
	}
	return s, nil
}

// router returns a socket that passes valid requests to a channel.
func (s *Server) router(requests chan<- *Request) *socket {
	router := &socket{kind: zmq4.Router}
	router.receive = func(p *peer, frames [][]byte) {
		m, err := s.codec.Decode(frames)
		if err != nil {
			s.log("ignored a message: %v", err)
			return
		}
		select {
		case requests <- &Request{Message: m, Received: time.Now(), server: s, socket: router, peer: p}:
		case <-s.closed:
		}
	}
	return router
}

// welcome answers a subscription, which is the byte 1 and a topic. A subscriber gets all messages,
// and its library filters them by topic.
func (s *Server) welcome(p *peer, frames [][]byte) {
	topic, ok := strings.CutPrefix(string(frames[0]), "\x01")
	if !ok {
		return
	}
	greeting, err := s.codec.Encode([][]byte{[]byte(topic)}, "iopub_welcome", nil, Object{"subscription": topic})
	if err != nil {
		return
	}
	// The greeting must be the first message, and the subscriber must miss nothing after it.
	p.sending.Lock()
	defer p.sending.Unlock()
	s.iopub.subscribe(p)
	p.write(greeting)
}

// Close closes the sockets, and waits for the end of their goroutines.
func (s *Server) Close() {
	close(s.closed)
	for _, socket := range s.sockets {
		socket.close()
		socket.running.Wait()
	}
}

func (s *Server) send(to []*peer, route [][]byte, kind string, parent json.RawMessage, content Object) {
	frames, err := s.codec.Encode(route, kind, parent, content)
	if err != nil {
		s.log("%v", err)
		return
	}
	for _, p := range to {
		p.send(frames)
	}
}

// Reply answers the request.
func (r *Request) Reply(content Object) {
	kind := strings.TrimSuffix(r.Type, "_request") + "_reply"
	r.server.send([]*peer{r.socket.newestPeer(r.peer)}, r.Route, kind, r.Header, content)
}

// Publish sends a message about the request to all subscribers. It waits until they have taken it,
// so no output piles up in memory.
func (r *Request) Publish(kind string, content Object) {
	r.server.send(r.server.iopub.subscribers(), [][]byte{[]byte(kind)}, kind, r.Header, content)
}
