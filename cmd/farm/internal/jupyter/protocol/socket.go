package protocol

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/go-zeromq/zmq4"
	"github.com/go-zeromq/zmq4/security/null"
)

// Limits of a socket.
const (
	// MaxMessage is the greatest size of a received message, in bytes.
	MaxMessage = 8 << 20
	// maxFrames is the greatest number of frames in a received message.
	maxFrames = 64
	// maxPeers is the greatest number of connections to one socket.
	maxPeers = 64
	// stallTimeout is the time in which a peer must finish its handshake, and take each message.
	stallTimeout = 10 * time.Second
	// acceptPause is the wait after a failure to accept a connection.
	acceptPause = 100 * time.Millisecond
)

// socket accepts ZeroMQ connections. It uses only the library's type for one connection, because
// the library's sockets shake hands with one peer at a time, wait for a stalled subscriber without
// a limit, and hide subscriptions.
type socket struct {
	listener net.Listener
	kind     zmq4.SocketType
	timeout  time.Duration                  // stallTimeout, except in tests
	receive  func(p *peer, frames [][]byte) // gets the messages of each peer in order
	log      func(format string, args ...any)

	mu      sync.Mutex
	peers   []*peer // the oldest first
	closed  bool
	running sync.WaitGroup
}

// peer is one connection of a socket.
type peer struct {
	raw     net.Conn
	timeout time.Duration

	// The mutex of the socket guards these fields.
	identity   string
	subscribed bool

	sending sync.Mutex
	conn    *zmq4.Conn // nil during the handshake
}

// accept serves new connections until the socket is closed.
func (s *socket) accept() {
	for {
		raw, err := s.listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		} else if err != nil {
			time.Sleep(acceptPause)
			continue
		}
		p := &peer{raw: raw, timeout: s.timeout}
		if !s.add(p) {
			raw.Close()
			continue
		}
		s.running.Go(func() {
			defer s.remove(p)
			if err := s.serve(p); !isHangUp(err) {
				s.log("closed a connection to %s: %v", s.listener.Addr(), err)
			}
		})
	}
}

// isHangUp reports whether err is the ordinary end of a connection, which needs no line in the log.
func isHangUp(err error) bool {
	network, ok := errors.AsType[*net.OpError](err)
	return (ok && !network.Timeout()) || errors.Is(err, io.EOF) || errors.Is(err, zmq4.ErrClosedConn)
}

// add registers a peer. It reports false if the socket is closed or full.
func (s *socket) add(p *peer) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || len(s.peers) == maxPeers {
		return false
	}
	s.peers = append(s.peers, p)
	return true
}

func (s *socket) remove(p *peer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.peers = slices.DeleteFunc(s.peers, func(other *peer) bool { return other == p })
	p.raw.Close()
}

// serve passes on the messages of a peer until its connection fails.
func (s *socket) serve(p *peer) (err error) {
	if p.conn, err = handshake(p.raw, s.kind, s.timeout); err != nil {
		return err
	}
	s.mu.Lock()
	p.identity = p.conn.Peer.Meta["Identity"]
	s.mu.Unlock()
	for {
		msg, err := p.conn.RecvMsg()
		if err != nil {
			return err
		}
		if msg.Type != zmq4.CmdMsg {
			s.receive(p, msg.Frames)
		}
	}
}

// handshake opens a connection. The library panics if the peer's metadata is cut off.
func handshake(raw net.Conn, kind zmq4.SocketType, timeout time.Duration) (conn *zmq4.Conn, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("malformed handshake: %v", r)
		}
	}()
	if err := raw.SetDeadline(time.Now().Add(timeout)); err != nil {
		return nil, err
	}
	const isServer = true
	limited := &limitedConn{Conn: raw, bodyLeft: greetingBytes} // the greeting has no frame header
	if conn, err = zmq4.Open(limited, null.Security(), kind, nil, isServer, nil); err != nil {
		return nil, err
	}
	return conn, raw.SetDeadline(time.Time{})
}

// newestPeer returns the newest connection with the identity of p, so that a client that has
// reconnected gets its replies.
func (s *socket) newestPeer(p *peer) *peer {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, other := range slices.Backward(s.peers) {
		if p.identity != "" && other.identity == p.identity {
			return other
		}
	}
	return p
}

func (s *socket) subscribe(p *peer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p.subscribed = true
}

func (s *socket) subscribers() []*peer {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(s.peers), func(p *peer) bool { return !p.subscribed })
}

// close ends all connections.
func (s *socket) close() {
	s.listener.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for _, p := range s.peers {
		p.raw.Close()
	}
}

// send writes a message. If the peer does not take it in time, send closes the connection, and the
// peer's library opens a new one.
func (p *peer) send(frames [][]byte) {
	p.sending.Lock()
	defer p.sending.Unlock()
	p.write(frames)
}

// write is send for a caller that holds p.sending.
func (p *peer) write(frames [][]byte) {
	if p.raw.SetWriteDeadline(time.Now().Add(p.timeout)) != nil || p.conn.SendMsg(zmq4.NewMsgFrom(frames...)) != nil {
		p.raw.Close()
	}
}

// The framing of ZeroMQ's transport protocol. After a greeting, each frame has a header and a body.
// The header is a byte of flags, and a size of one or eight bytes.
const (
	greetingBytes    = 64
	shortHeaderBytes = 1 + 1
	longHeaderBytes  = 1 + 8
	flagMore         = 1 // further frames of the message follow
	flagLong         = 2 // the size has eight bytes
)

var errTooLarge = fmt.Errorf("a message has more than %d bytes or %d frames", MaxMessage, maxFrames)

// limitedConn checks the header of each received frame before the library sees it, because the
// library allocates any size that a header claims.
type limitedConn struct {
	net.Conn
	header       []byte // unread part of the frame's header
	bodyLeft     uint64 // unread bytes of the frame's body
	frames       int    // frames of the message so far
	messageBytes uint64 // their size
}

func (c *limitedConn) Read(b []byte) (int, error) {
	if len(c.header) == 0 && c.bodyLeft == 0 {
		if err := c.readHeader(); err != nil {
			return 0, err
		}
	}
	if len(c.header) > 0 {
		n := copy(b, c.header)
		c.header = c.header[n:]
		return n, nil
	}
	n, err := c.Conn.Read(b[:min(uint64(len(b)), c.bodyLeft)])
	c.bodyLeft -= uint64(n)
	return n, err
}

func (c *limitedConn) readHeader() error {
	header := make([]byte, shortHeaderBytes, longHeaderBytes)
	if _, err := io.ReadFull(c.Conn, header); err != nil {
		return err
	}
	size := uint64(header[1])
	if header[0]&flagLong != 0 {
		header = header[:longHeaderBytes]
		if _, err := io.ReadFull(c.Conn, header[shortHeaderBytes:]); err != nil {
			return err
		}
		size = binary.BigEndian.Uint64(header[1:])
	}
	if size > MaxMessage-c.messageBytes || c.frames == maxFrames {
		return errTooLarge
	}
	c.header, c.bodyLeft = header, size
	c.frames++
	c.messageBytes += size
	if header[0]&flagMore == 0 {
		c.frames, c.messageBytes = 0, 0
	}
	return nil
}
