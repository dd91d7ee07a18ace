package route

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"
	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/base/memory"
	"farm/replica/internal/gate"
	"farm/replica/internal/security"
)

// A reader is a token that may only read. The requests of such tokens must not be able to exhaust
// the memory of a node. A ReaderServer counts each request in two budgets:
//
//   - incoming has the bytes from the connection until they are decoded. meteredListener and
//     beginStream set up that count, which meter.go keeps.
//   - decoded has each decoded message until the handler asks for the next one. gRPC tells a codec
//     nothing about the stream, so the handler's message travels to readerCodec inside an inbox.

// The budgets for the requests of tokens that may only read. One token gets at most half of each.
const (
	// MaxReaderIncomingBytes is the memory for their streams, and for the messages that the node
	// has not decoded yet.
	MaxReaderIncomingBytes = 256 << 20
	// MaxReaderDecodedBytes is the estimated memory for their decoded messages. Further messages
	// wait.
	MaxReaderDecodedBytes = 256 << 20
	// MaxReaderMetadata is the size of the metadata of one stream, in bytes.
	MaxReaderMetadata = 32 << 10
)

// messagePrefixBytes is the size of what gRPC sends before each message.
const messagePrefixBytes = 5

var errNoCreditForMessage = status.Error(codes.Unavailable, "tokens that may only read have sent too much to this node; try again, or use another node")

// ReaderServer is the gRPC server for tokens that may only read. gRPC accepts several MiB for each
// stream before a handler runs, so this server counts the bytes on the connections. Other tokens do
// not get here: their uploads can fill any budget, and the heartbeats of workers must not wait
// behind those or end with their connection.
type ReaderServer struct {
	*grpc.Server
	guard             *security.Guard
	incoming, decoded *memory.Budget[string]
	conns             sync.Map // from *gate.Peer to *meteredConn
}

// NewReaderServer returns a server with the options of the node's other server. codec is that
// server's codec.
func NewReaderServer(guard *security.Guard, codec encoding.CodecV2, options []grpc.ServerOption) *ReaderServer {
	r := &ReaderServer{
		guard:    guard,
		incoming: memory.NewBudget[string](MaxReaderIncomingBytes),
		decoded:  memory.NewBudget[string](MaxReaderDecodedBytes),
	}
	r.Server = grpc.NewServer(slices.Concat(options, []grpc.ServerOption{
		grpc.ForceServerCodecV2(readerCodec{codec}),
		grpc.RPCDecompressor(keepCompressed{}), //nolint:staticcheck // its successor would apply to the whole process
		grpc.MaxHeaderListSize(MaxReaderMetadata),
		grpc.InTapHandle(r.beginStream),
		grpc.ChainStreamInterceptor(r.meterStream),
	})...)
	return r
}

// Serve serves connections until the server stops. The listener must come from package gate, whose
// connections know the key of their caller.
func (r *ReaderServer) Serve(l net.Listener) error { return r.Server.Serve(meteredListener{l, r}) }

// meteredListener wraps each accepted connection in a meteredConn.
type meteredListener struct {
	net.Listener
	server *ReaderServer
}

func (l meteredListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	peer := conn.RemoteAddr().(*gate.Peer)
	token, _ := l.server.guard.ReaderAt(peer)
	metered := newMeteredConn(conn, token, l.server.incoming.Open(token), func() {
		l.server.conns.Delete(peer)
		l.server.incoming.Close(token)
	})
	l.server.conns.Store(peer, metered)
	return metered, nil
}

// streamKey is the key of the *meteredStream in the context of a stream.
type streamKey struct{}

// isMetered reports whether a stream belongs to a ReaderServer.
func isMetered(stream context.Context) bool { return stream.Value(streamKey{}) != nil }

// beginStream counts a new stream. gRPC calls it before it reads the next frame.
func (r *ReaderServer) beginStream(ctx context.Context, info *tap.Info) (context.Context, error) {
	size := 0 // estimated memory of the metadata
	for key, values := range info.Header {
		for _, value := range values {
			size += 2*elementMemory + len(key) + len(value)
		}
	}
	conn, isOpen := r.conns.Load(security.PeerOf(ctx))
	if !isOpen {
		return ctx, errNoCreditForMessage
	}
	stream := conn.(*meteredConn).begin(size + len(info.FullMethodName))
	if stream == nil {
		return ctx, errNoCreditForMessage
	}
	return context.WithValue(ctx, streamKey{}, stream), nil
}

// RegisterService implements grpc.ServiceRegistrar. It wraps the single calls, because gRPC decodes
// their requests before any interceptor runs.
func (r *ReaderServer) RegisterService(service *grpc.ServiceDesc, implementation any) {
	wrapped := *service
	wrapped.Methods = slices.Clone(service.Methods)
	for i, method := range service.Methods {
		name := "/" + service.ServiceName + "/" + method.MethodName
		wrapped.Methods[i].Handler = func(srv any, ctx context.Context, receive func(any) error, interceptor grpc.UnaryServerInterceptor) (any, error) {
			if err := r.guard.CheckMethod(ctx, name); err != nil {
				return nil, err
			}
			in := r.newInbox(ctx, receive)
			defer in.releaseCredit()
			return method.Handler(srv, ctx, in.receive, interceptor)
		}
	}
	r.Server.RegisterService(&wrapped, implementation)
}

// meterStream is the interceptor that makes a stream receive its messages through an inbox.
func (r *ReaderServer) meterStream(srv any, s grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	in := r.newInbox(s.Context(), s.RecvMsg)
	// Give back the credit only at the end of the stream, because a goroutine of the handler can
	// receive until then.
	context.AfterFunc(s.Context(), in.releaseCredit)
	return handle(srv, inboxStream{s, in})
}

type inboxStream struct {
	grpc.ServerStream
	in *inbox
}

// RecvMsg implements grpc.ServerStream.
func (s inboxStream) RecvMsg(m any) error { return s.in.receive(m) }

// inbox receives the messages of one stream. A decoded message has credit until the handler asks
// for the next one.
type inbox struct {
	ctx     context.Context
	stream  *meteredStream
	decoded *memory.Budget[string]
	next    func(any) error // receives from gRPC, which passes the inbox to readerCodec
	message any             // what the codec fills

	mu      sync.Mutex
	release func() // gives back the credit of the last message; can be nil
}

func (r *ReaderServer) newInbox(ctx context.Context, next func(any) error) *inbox {
	return &inbox{ctx: ctx, stream: ctx.Value(streamKey{}).(*meteredStream), decoded: r.decoded, next: next}
}

// receive decodes the next message into m. It hands gRPC the inbox in place of that message, and
// gRPC passes the inbox on to readerCodec.Unmarshal.
func (in *inbox) receive(m any) error {
	in.releaseCredit()
	in.message = m
	err := in.next(in)
	in.message = nil
	return err
}

// releaseCredit gives back the credit of the last message.
func (in *inbox) releaseCredit() { in.replaceCredit(nil) }

// replaceCredit gives back the credit of the last message, and keeps the given credit unless the
// stream has ended.
func (in *inbox) replaceCredit(release func()) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.release != nil {
		in.release()
	}
	in.release = release
	if release != nil && in.ctx.Err() != nil {
		release()
	}
}

// readerCodec decodes a message when there is credit for the result.
type readerCodec struct{ encoding.CodecV2 }

// Unmarshal implements encoding.CodecV2. v is the *inbox that has the message to fill.
func (c readerCodec) Unmarshal(data mem.BufferSlice, v any) error {
	in := v.(*inbox)
	in.releaseCredit() // a faulty client can send a second message in a single call
	defer in.stream.releaseDecoded(messagePrefixBytes + data.Len())
	if isCompressed(data) {
		plain, err := decompress(data, in.stream)
		defer in.stream.releaseDecoded(len(plain))
		if err != nil {
			return err
		}
		data = mem.BufferSlice{mem.SliceBuffer(plain)}
	}
	msg := in.message.(proto.Message)
	whole := data.MaterializeToBuffer(mem.DefaultBufferPool())
	elementBytes := decodedBytes(whole.ReadOnlyData(), msg.ProtoReflect().Descriptor(), 0)
	whole.Free()
	need := data.Len() + min(elementBytes, MaxDecodedBytes) // callCodec refuses more
	release, err := in.decoded.Take(in.ctx, in.stream.conn.token, int64(need))
	if err != nil {
		return err
	}
	defer in.replaceCredit(release) // the inbox keeps the credit once the message is decoded
	return c.CodecV2.Unmarshal(data, msg)
}

// keepCompressed is a decompressor that changes nothing. It leaves the work to readerCodec, which
// can count the decompressed bytes in their stream.
type keepCompressed struct{}

// Type implements grpc.Decompressor.
func (keepCompressed) Type() string { return "gzip" }

// Do implements grpc.Decompressor.
func (keepCompressed) Do(r io.Reader) ([]byte, error) { return io.ReadAll(r) }

// gzipMark is the first byte of gzip's format. No valid message of protobuf begins with it.
const gzipMark = 0x1f

func isCompressed(data mem.BufferSlice) bool {
	var first [1]byte
	return data.CopyTo(first[:]) == 1 && first[0] == gzipMark
}

// decompress returns the content of a compressed message. Its bytes count in the stream, also after
// an error.
func decompress(data mem.BufferSlice, stream *meteredStream) ([]byte, error) {
	compressed := data.Reader()
	defer compressed.Close()
	content, err := gzip.NewReader(compressed)
	if err != nil {
		return nil, err
	}
	plain := new(bytes.Buffer)
	_, err = io.Copy(meteredWriter{plain, stream}, content)
	return plain.Bytes(), err
}

// meteredWriter collects decompressed bytes, and takes credit for them in their stream.
type meteredWriter struct {
	to     *bytes.Buffer
	stream *meteredStream
}

func (w meteredWriter) Write(b []byte) (int, error) {
	if w.to.Len()+len(b) > api.MaxMessage {
		return 0, fmt.Errorf("the compressed message has more than %d bytes", api.MaxMessage)
	}
	taken, ended := w.stream.takeUnread(len(b))
	switch {
	case ended: // the other streams of the connection go on
		return 0, context.Canceled
	case !taken:
		// A client tries again after a closed connection, but not after an error of the codec.
		_ = w.stream.conn.Close()
		return 0, errNoCreditForMessage
	}
	return w.to.Write(b)
}
