package route

import "encoding/binary"

// The parts of HTTP/2 (RFC 9113) that show which stream holds how many bytes.
const (
	prefaceBytes     = 24 // a client sends them before its first frame
	frameHeaderBytes = 9
	maxFrameBytes    = 16 << 10 // gRPC refuses a longer frame

	dataFrame, headersFrame, resetFrame = 0, 1, 3
	endStreamFlag                       = 1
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
	filled int // bytes of header
	skip   int // bytes before the next header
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
	f = frame{length: int(binary.BigEndian.Uint32(h) >> 8), kind: h[3], flags: h[4], stream: binary.BigEndian.Uint32(h[5:]) &^ (1 << 31)}
	s.filled, s.skip = 0, f.length
	return f, true
}
