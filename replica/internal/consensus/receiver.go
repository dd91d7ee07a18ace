package consensus

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"

	"farm/internal/base/process"
)

const (
	// decodeAtOnce is the greatest length of a value whose memory is allocated before the value has
	// arrived.
	decodeAtOnce = 8 << 20
	// receiveBuffer is the size of the read buffer of a connection. Larger entries bypass it.
	receiveBuffer = 16 << 10
)

// requestTypes has, for each value of the first byte of a message, a function that returns an empty
// request. raft defines these numbers.
var requestTypes = [...]func() any{
	0: func() any { return &raft.AppendEntriesRequest{} },
	1: func() any { return &raft.RequestVoteRequest{} },
	2: func() any { return &raft.InstallSnapshotRequest{} },
	3: func() any { return &raft.TimeoutNowRequest{} },
	4: func() any { return &raft.RequestPreVoteRequest{} },
}

// receiver reads and answers the incoming messages, in place of raft's network transport. The
// decoder of that transport has no settings, and enlarges an entry in steps of 256 KiB, so it would
// copy each byte of a full entry five times. To the transport, the receiver is a listener that
// never returns a connection.
//
// A message is one byte for its type and the request in MessagePack. The bytes of a snapshot follow
// their request. An answer is the text of an error, which is usually empty, and the response.
type receiver struct {
	raft.StreamLayer
	log     hclog.Logger
	arrived chan raft.RPC // the decoded messages
	closed  <-chan struct{}
	cancel  func() // closes the channel closed
}

func newReceiver(stream raft.StreamLayer, log hclog.Logger) *receiver {
	ctx, cancel := context.WithCancel(context.Background())
	return &receiver{StreamLayer: stream, log: log, arrived: make(chan raft.RPC), closed: ctx.Done(), cancel: cancel}
}

// Accept serves all new connections itself, and returns only errors. raft calls it again after a
// pause.
func (r *receiver) Accept() (net.Conn, error) {
	for {
		conn, err := r.StreamLayer.Accept()
		if err != nil {
			return nil, err
		}
		go r.serve(conn)
	}
}

// Close closes the listener, and ends the calls of passToRaft.
func (r *receiver) Close() error {
	r.cancel()
	return r.StreamLayer.Close()
}

func (r *receiver) serve(conn net.Conn) {
	defer conn.Close()
	if err := r.answerAll(conn); !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed) {
		r.log.Warn("a connection from a peer has failed", "error", err)
	}
}

// answerAll answers the messages of a connection in their order, and returns the error that ends
// it.
func (r *receiver) answerAll(conn net.Conn) error {
	format := &codec.MsgpackHandle{}
	format.MaxInitLen = decodeAtOnce
	in, out := bufio.NewReaderSize(conn, receiveBuffer), bufio.NewWriter(conn)
	decoder, encoder := codec.NewDecoder(in, format), codec.NewEncoder(out, format)
	for {
		rpc, err := readMessage(in, decoder)
		if err != nil {
			return err
		}
		if rpc.Reader != nil { // only a snapshot has data after its request
			rpc.Reader = snapshotData{rpc.Reader, conn}
		}
		answer, err := r.passToRaft(rpc)
		if err != nil {
			return err
		}
		var refusal string
		if answer.Error != nil {
			refusal = answer.Error.Error()
		}
		if err := cmp.Or(encoder.Encode(refusal), encoder.Encode(answer.Response), out.Flush()); err != nil {
			return err
		}
	}
}

// readMessage reads the next message. The decoder must read from in, without a buffer of its own.
func readMessage(in *bufio.Reader, decoder *codec.Decoder) (rpc raft.RPC, err error) {
	kind, err := in.ReadByte()
	if err != nil {
		return rpc, err
	}
	if int(kind) >= len(requestTypes) {
		return rpc, fmt.Errorf("a message has the unknown type %d", kind)
	}
	rpc.Command = requestTypes[kind]()
	err = decoder.Decode(rpc.Command)
	if snapshot, ok := rpc.Command.(*raft.InstallSnapshotRequest); ok {
		rpc.Reader = io.LimitReader(in, snapshot.Size)
	}
	return rpc, err
}

// snapshotData reads the bytes of a snapshot, and closes their connection if none arrive for
// rpcTimeout. raft takes no part in elections while it reads them, so a leader that has frozen or
// lost its power would block this node too.
type snapshotData struct {
	data io.Reader
	conn net.Conn
}

// Read implements io.Reader.
func (s snapshotData) Read(p []byte) (int, error) {
	// Use WatchCall, because a deadline would also expire while this process is paused.
	stop := process.WatchCall(rpcTimeout, func() { _ = s.conn.Close() })
	defer stop()
	return s.data.Read(p)
}

// passToRaft passes a message to raft, and waits for the answer.
func (r *receiver) passToRaft(rpc raft.RPC) (raft.RPCResponse, error) {
	answers := make(chan raft.RPCResponse, 1)
	rpc.RespChan = answers
	select {
	case r.arrived <- rpc:
	case <-r.closed: // the next select returns the error
	}
	select {
	case answer := <-answers:
		return answer, nil
	case <-r.closed:
		return raft.RPCResponse{}, net.ErrClosed
	}
}

// tcpTransport sends through raft's network transport, and receives through a receiver.
type tcpTransport struct {
	*raft.NetworkTransport
	receiver *receiver
}

// Consumer implements raft.Transport.
func (t *tcpTransport) Consumer() <-chan raft.RPC { return t.receiver.arrived }
