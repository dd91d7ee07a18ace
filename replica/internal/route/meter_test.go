package route

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"testing"

	"golang.org/x/net/http2"

	"farm/internal/base/memory"
)

// pieceConn reads a buffer in pieces of random sizes, and discards all writes.
type pieceConn struct {
	net.Conn
	in     *bytes.Buffer
	random *rand.Rand
}

func (c pieceConn) Read(b []byte) (int, error)  { return c.in.Read(b[:1+c.random.IntN(len(b))]) }
func (c pieceConn) Write(b []byte) (int, error) { return len(b), nil }
func (c pieceConn) Close() error                { return nil }

// In whatever pieces the frames pass, and however a stream ends, it holds its unread bytes and at
// last gives all back.
func TestMeterFollowsStreams(t *testing.T) {
	const size = 8 << 20
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		in, out := bytes.NewBufferString(http2.ClientPreface), new(bytes.Buffer)
		client, server := http2.NewFramer(in, nil), http2.NewFramer(out, nil)
		share := memory.NewBudget[string](2 * size).Open("")
		c := newMeteredConn(pieceConn{in: in, random: random}, "", share, func() {})
		pass := func(err error) {
			_, readErr := io.Copy(io.Discard, c)
			for out.Len() > 0 && err == nil {
				_, err = c.Write(out.Next(1 + random.IntN(20)))
			}
			if err := errors.Join(err, readErr); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
		}
		streams, unread := map[uint32]*meteredStream{}, map[uint32]int{}
		for id := uint32(1); id < 8; id += 2 {
			pass(client.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: []byte("request"), EndHeaders: true}))
			streams[id] = c.begin(random.IntN(100))
			pass(server.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: []byte("answer"), EndHeaders: true}))
		}
		for range 50 {
			id, n := 1+2*random.Uint32N(4), random.IntN(2<<random.IntN(14))
			pass(errors.Join(client.WriteData(id, false, make([]byte, n)), client.WritePing(false, [8]byte{}), server.WriteData(id, false, []byte("reply"))))
			decoded := random.IntN(unread[id] + n + 1)
			streams[id].releaseDecoded(decoded)
			unread[id] += n - decoded
			if s := streams[id]; s.ended || s.unread != unread[id] {
				t.Fatalf("seed %d: stream %d is %+v, but has %d unread bytes", seed, id, s, unread[id])
			}
		}
		pass(client.WriteRSTStream(1, http2.ErrCodeCancel))
		pass(server.WriteRSTStream(3, http2.ErrCodeCancel))
		pass(server.WriteHeaders(http2.HeadersFrameParam{StreamID: 5, BlockFragment: []byte("status"), EndHeaders: true, EndStream: true}))
		pass(client.WriteData(1, false, []byte("late")))
		if len(c.streams) != 1 || share.TryTake(size) {
			t.Fatalf("seed %d: %d streams count, want 1", seed, len(c.streams))
		}
		c.Close()
		streams[7].releaseDecoded(1)
		if !share.TryTake(size) || share.TryTake(1) {
			t.Fatalf("seed %d: the share has not its first size", seed)
		}
	}
}

// A call can end while the node decompresses its request. Only a lack of credit may close the
// connection.
func TestEndedStreamLeavesItsConnectionOpen(t *testing.T) {
	const size = 1 << 20
	closed := false
	c := newMeteredConn(pieceConn{}, "", memory.NewBudget[string](2*size).Open(""), func() { closed = true })
	ended := c.begin(0)
	c.end(c.lastStream)
	if _, err := (meteredWriter{new(bytes.Buffer), ended}).Write([]byte("request")); err == nil || closed {
		t.Fatalf("after the end of the stream: error %v, closed %t", err, closed)
	}
	if _, err := (meteredWriter{new(bytes.Buffer), c.begin(0)}).Write(make([]byte, size)); err == nil || !closed {
		t.Errorf("without room: error %v, closed %t", err, closed)
	}
}
