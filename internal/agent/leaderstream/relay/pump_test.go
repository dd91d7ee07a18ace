package relay

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"testing"
	"testing/synctest"

	"farm/internal/api"
	"farm/internal/testutil/seeds"
)

// end is one end of a stream in memory.
type end struct{ in, out chan *api.Piece }

func (e end) Send(p *api.Piece) error {
	e.out <- p
	return nil
}

func (e end) Recv() (*api.Piece, error) {
	if p, ok := <-e.in; ok {
		return p, nil
	}
	return nil, io.EOF
}

// pumped returns a connection whose bytes travel over a stream.
func pumped(e end) net.Conn {
	near, far := net.Pipe()
	go func() {
		defer close(e.out)
		Pump(far, e)
	}()
	return near
}

// The leader's last bytes have the reason why it closes the connection. They must arrive although
// the worker still writes.
func TestPumpDeliversAllBytesBeforeTheEnd(t *testing.T) {
	for seed := range seeds.Range(20, 200) {
		r := rand.New(rand.NewPCG(seed, 0))
		var want, got []byte
		synctest.Test(t, func(*testing.T) {
			up, down := make(chan *api.Piece), make(chan *api.Piece)
			worker, leader := pumped(end{down, up}), pumped(end{up, down})
			go func() {
				for err := error(nil); err == nil; {
					_, err = worker.Write([]byte("beat"))
				}
			}()
			go func() {
				defer leader.Close()
				for i := range r.IntN(8) {
					b := bytes.Repeat([]byte{byte(i)}, r.IntN(3*pieceBytes))
					want = append(want, b...)
					leader.Write(b)
				}
			}()
			got, _ = io.ReadAll(worker) // the comparison shows an error
		})
		if !bytes.Equal(got, want) {
			t.Fatalf("seed %d: %d of %d bytes have arrived, or other ones", seed, len(got), len(want))
		}
	}
}
