package relay

import (
	"net"
	"slices"

	"farm/internal/api"
)

// pieceBytes is the size of the largest piece. It is small, so that a slow link shows its progress
// often.
const pieceBytes = 16 << 10

// Stream is either side of a call of api.RelayServer.Carry.
type Stream interface {
	Send(*api.Piece) error
	Recv() (*api.Piece, error)
}

// Pump copies bytes between a connection and a stream, in both directions. It returns when the
// connection has ended and all its bytes are sent. It closes the connection when the stream has
// ended and all its bytes are written. The caller must then end both.
func Pump(conn net.Conn, s Stream) {
	go receive(conn, s)
	buffer := make([]byte, pieceBytes)
	for {
		n, err := conn.Read(buffer)
		if n > 0 {
			_ = s.Send(&api.Piece{Data: slices.Clone(buffer[:n])}) // receive notices the end of the stream
		}
		if err != nil {
			return
		}
	}
}

// receive writes the bytes of a stream to a connection, and closes that when the stream ends.
func receive(conn net.Conn, s Stream) {
	defer conn.Close()
	for {
		piece, err := s.Recv()
		if err != nil {
			return
		}
		_, _ = conn.Write(piece.Data) // Pump notices the end of the connection, after it has read the rest
	}
}
