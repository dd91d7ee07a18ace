package route

import "encoding/binary"

// gRPC runs on HTTP/2 (RFC 9113), which cuts the streams of a connection into frames. meteredConn
// reads the headers of these frames to learn which stream holds how many bytes.

const (
	prefaceBytes     = 24 // a client sends them before its first frame
	frameHeaderBytes = 9
	maxFrameBytes    = 16 << 10 // gRPC refuses a longer frame

	// The kinds of frames that matter here.
	dataFrame    = 0
	headersFrame = 1
	resetFrame   = 3

	endStreamFlag = 1 // marks the sender's last frame of a stream
)

// frame is the header of an HTTP/2 frame.
type frame struct {
	length      int
	kind, flags byte
	stream      uint32
}

// frameScanner finds the frames in one direction of a connection.
type frameScanner struct {
	header [frameHeaderBytes]byte
	filled int // number of bytes that header has so far
	skip   int // number of bytes before the next header: the rest of a payload or of the preface
}

// wanted returns the number of bytes up to the end of the present header or payload.
func (s *frameScanner) wanted() int {
	if s.skip > 0 {
		return s.skip
	}
	return frameHeaderBytes - s.filled
}

// scan takes at most s.wanted() bytes. It returns a frame if they complete its header.
func (s *frameScanner) scan(b []byte) (f frame, complete bool) {
	if s.skip > 0 {
		s.skip -= len(b)
		return f, false
	}
	s.filled += copy(s.header[s.filled:], b)
	if s.filled < frameHeaderBytes {
		return f, false
	}
	h := s.header[:]
	// The header has 24 bits of length, the kind, the flags, one reserved bit and 31 bits of
	// stream.
	const reservedBit = 1 << 31
	f = frame{
		length: int(binary.BigEndian.Uint32(h) >> 8),
		kind:   h[3],
		flags:  h[4],
		stream: binary.BigEndian.Uint32(h[5:]) &^ reservedBit,
	}
	s.filled, s.skip = 0, f.length
	return f, true
}
