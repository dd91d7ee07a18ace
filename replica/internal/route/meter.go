package route

import (
	"net"
	"sync"

	"farm/internal/base/memory"
)

// gRPC buffers the data of a stream before any handler can refuse it. So a ReaderServer watches the
// HTTP/2 frames of each connection. A stream takes credit from its token's share of a memory budget
// when it begins and with each frame of data. It gives the credit back when its messages are
// decoded, and when it ends.

// Estimates of the memory that gRPC needs besides the bytes of messages.
const (
	streamMemory = 4 << 10 // for each stream
	frameMemory  = 64      // for each frame of data
	// poolFactor is the most by which gRPC's buffer for a frame is larger than the frame.
	poolFactor = 4
)

// meteredConn counts what gRPC holds for the streams of a connection. Read fails if the token's
// share of the memory budget has no credit for a frame, and gRPC then closes the connection. To
// wait instead could be a deadlock, because the rest of a message that has credit can come behind
// that frame.
//
// A stream counts until its end passes the connection. Its handler can end much earlier, if the
// client does not read.
type meteredConn struct {
	net.Conn
	share   *memory.Share
	token   string
	onClose func()

	in, out    frameScanner // gRPC reads in one goroutine, and writes in one at a time
	lastStream uint32       // the stream of the frame that was read last

	mu      sync.Mutex
	streams map[uint32]*meteredStream // nil after Close
}

// meteredStream is what one stream has taken from the share. The lock of the connection guards it.
type meteredStream struct {
	conn    *meteredConn
	fixed   int // for the stream itself and its metadata
	unread  int // bytes that are not decoded yet
	buffers int // the overhead of gRPC's buffers for those bytes
	ended   bool
}

func newMeteredConn(c net.Conn, token string, share *memory.Share, onClose func()) *meteredConn {
	return &meteredConn{Conn: c, token: token, share: share, onClose: onClose,
		in: frameScanner{skip: prefaceBytes}, streams: map[uint32]*meteredStream{}}
}

// Read takes credit for each frame of data. It never reads beyond the end of a frame, so that
// lastStream names the stream whose frame gRPC is handling.
func (c *meteredConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b[:min(len(b), c.in.wanted())])
	f, complete := c.in.scan(b[:n])
	if !complete {
		return n, err
	}
	c.lastStream = f.stream
	switch f.kind {
	case resetFrame:
		c.end(f.stream)
	case dataFrame:
		if !c.admitData(f) {
			return 0, errNoCreditForMessage
		}
	}
	return n, err
}

// Write watches for the frames with which the server ends a stream.
func (c *meteredConn) Write(b []byte) (int, error) {
	for rest := b; len(rest) > 0; {
		n := min(len(rest), c.out.wanted())
		f, complete := c.out.scan(rest[:n])
		isTrailers := f.kind == headersFrame && f.flags&endStreamFlag != 0 // they have the gRPC status
		if complete && (isTrailers || f.kind == resetFrame) {
			c.end(f.stream)
		}
		rest = rest[n:]
	}
	return c.Conn.Write(b)
}

// Close gives back the credit of all streams.
func (c *meteredConn) Close() error {
	c.mu.Lock()
	if c.streams != nil {
		for _, s := range c.streams {
			s.endLocked()
		}
		c.streams = nil
		c.onClose()
	}
	c.mu.Unlock()
	return c.Conn.Close()
}

// begin counts the stream whose headers gRPC has just read. It returns nil if there is no credit.
func (c *meteredConn) begin(metadataBytes int) *meteredStream {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := &meteredStream{conn: c, fixed: streamMemory + metadataBytes}
	if c.streams == nil || !c.share.TryTake(int64(s.fixed)) {
		return nil
	}
	c.streams[c.lastStream] = s
	return s
}

// admitData reports whether there is credit for a frame. gRPC drops the frames of streams that have
// ended.
func (c *meteredConn) admitData(f frame) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.streams[f.stream]
	length := min(f.length, maxFrameBytes)
	if s == nil || length == 0 {
		return true
	}
	bufferBytes := min(poolFactor*length, maxFrameBytes)
	overhead := frameMemory + bufferBytes - length
	return s.takeLocked(length, overhead)
}

// end gives back the credit of a stream that has ended.
func (c *meteredConn) end(stream uint32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := c.streams[stream]; s != nil {
		s.endLocked()
		delete(c.streams, stream)
	}
}

func (s *meteredStream) endLocked() {
	s.conn.share.Give(int64(s.fixed + s.unread + s.buffers))
	s.ended = true
}

// takeLocked takes credit for unread bytes and for their overhead, and reports whether it could.
func (s *meteredStream) takeLocked(unread, buffers int) bool {
	if s.ended || !s.conn.share.TryTake(int64(unread+buffers)) {
		return false
	}
	s.unread += unread
	s.buffers += buffers
	return true
}

// takeUnread counts further unread bytes, unless there is no credit for them or the stream has
// ended.
func (s *meteredStream) takeUnread(n int) (taken, ended bool) {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	return s.takeLocked(n, 0), s.ended
}

// releaseDecoded gives back the credit of decoded bytes. The remaining bytes keep the overhead that
// they need at worst, which is when each byte has a frame of its own.
func (s *meteredStream) releaseDecoded(n int) {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	if s.ended {
		return
	}
	before := s.unread + s.buffers
	s.unread = max(s.unread-n, 0)
	s.buffers = min(s.buffers, s.unread*(frameMemory+poolFactor))
	s.conn.share.Give(int64(before - s.unread - s.buffers))
}
