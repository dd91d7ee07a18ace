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
	r := &ReaderServer{guard: guard, incoming: memory.NewBudget[string](MaxReaderIncomingBytes), decoded: memory.NewBudget[string](MaxReaderDecodedBytes)}
	r.Server = grpc.NewServer(slices.Concat(options, []grpc.ServerOption{
		grpc.ForceServerCodecV2(readerCodec{codec}),
		grpc.RPCDecompressor(keepCompressed{}), //nolint:staticcheck // its successor would apply to the whole process
		grpc.MaxHeaderListSize(MaxReaderMetadata),
		grpc.InTapHandle(r.beginStream),
		grpc.ChainStreamInterceptor(r.meterStream),
	})...)
	return r
}

// Serve serves the connections of a gate until the server stops.
func (r *ReaderServer) Serve(l net.Listener) error { return r.Server.Serve(meteredListener{l, r}) }

type meteredListener struct {
	net.Listener
	r *ReaderServer
}

func (l meteredListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	peer := c.RemoteAddr().(*gate.Peer)
	token, _ := l.r.guard.ReaderAt(peer)
	metered := newMeteredConn(c, token, l.r.incoming.Open(token), func() {
		l.r.conns.Delete(peer)
		l.r.incoming.Close(token)
	})
	l.r.conns.Store(peer, metered)
	return metered, nil
}

// streamKey is the key of the *meteredStream in the context of a stream.
type streamKey struct{}

// isMetered reports whether a stream belongs to a ReaderServer.
func isMetered(stream context.Context) bool { return stream.Value(streamKey{}) != nil }

// beginStream counts a new stream. gRPC calls it before it reads the next frame.
func (r *ReaderServer) beginStream(ctx context.Context, info *tap.Info) (context.Context, error) {
	size := 0
	for key, values := range info.Header {
		for _, value := range values {
			size += 2*elementMemory + len(key) + len(value)
		}
	}
	if c, open := r.conns.Load(security.PeerOf(ctx)); open {
		if s := c.(*meteredConn).begin(size + len(info.FullMethodName)); s != nil {
			return context.WithValue(ctx, streamKey{}, s), nil
		}
	}
	return ctx, errNoCreditForMessage
}

// RegisterService implements grpc.ServiceRegistrar. It wraps the single calls, because gRPC decodes
// their requests before any interceptor runs.
func (r *ReaderServer) RegisterService(service *grpc.ServiceDesc, implementation any) {
	wrapped := *service
	wrapped.Methods = slices.Clone(service.Methods)
	for i, m := range service.Methods {
		name := "/" + service.ServiceName + "/" + m.MethodName
		wrapped.Methods[i].Handler = func(srv any, ctx context.Context, receive func(any) error, check grpc.UnaryServerInterceptor) (any, error) {
			if err := r.guard.CheckMethod(ctx, name); err != nil {
				return nil, err
			}
			in := r.newInbox(ctx, receive)
			defer in.hold(nil) // gives back the credit of the message
			return m.Handler(srv, ctx, in.receive, check)
		}
	}
	r.Server.RegisterService(&wrapped, implementation)
}

func (r *ReaderServer) meterStream(srv any, s grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	in := r.newInbox(s.Context(), s.RecvMsg)
	// Give back the credit only at the end of the stream, because a goroutine of the handler can
	// receive until then.
	context.AfterFunc(s.Context(), func() { in.hold(nil) })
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

func (in *inbox) receive(m any) error {
	in.hold(nil)
	in.message = m
	err := in.next(in)
	in.message = nil
	return err
}

// hold gives back the credit of the last message, and keeps the given credit unless the stream has
// ended.
func (in *inbox) hold(release func()) {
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

// Unmarshal implements encoding.CodecV2.
func (c readerCodec) Unmarshal(data mem.BufferSlice, v any) error {
	in := v.(*inbox)
	in.hold(nil) // a single call can wrongly have a second message
	defer in.stream.give(messagePrefixBytes + data.Len())
	if isCompressed(data) {
		plain, err := decompress(data, in.stream)
		defer in.stream.give(len(plain))
		if err != nil {
			return err
		}
		data = mem.BufferSlice{mem.SliceBuffer(plain)}
	}
	m := in.message.(proto.Message)
	whole := data.MaterializeToBuffer(mem.DefaultBufferPool())
	elements := decodedBytes(whole.ReadOnlyData(), m.ProtoReflect().Descriptor(), 0)
	whole.Free()
	need := data.Len() + min(elements, MaxDecodedBytes) // callCodec refuses more
	release, err := in.decoded.Take(in.ctx, in.stream.conn.token, int64(need))
	if err != nil {
		return err
	}
	defer in.hold(release)
	return c.CodecV2.Unmarshal(data, m)
}

// keepCompressed leaves compressed messages to readerCodec, which knows their stream.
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
func decompress(data mem.BufferSlice, s *meteredStream) ([]byte, error) {
	compressed := data.Reader()
	defer compressed.Close()
	content, err := gzip.NewReader(compressed)
	if err != nil {
		return nil, err
	}
	plain := new(bytes.Buffer)
	_, err = io.Copy(meteredWriter{plain, s}, content)
	return plain.Bytes(), err
}

type meteredWriter struct {
	to     *bytes.Buffer
	stream *meteredStream
}

func (w meteredWriter) Write(b []byte) (int, error) {
	if w.to.Len()+len(b) > api.MaxMessage {
		return 0, fmt.Errorf("the compressed message has more than %d bytes", api.MaxMessage)
	}
	switch taken, ended := w.stream.take(len(b)); {
	case ended: // the other streams of the connection go on
		return 0, context.Canceled
	case !taken:
		_ = w.stream.conn.Close() // after an error of the codec, the client would not try again
		return 0, errNoCreditForMessage
	}
	return w.to.Write(b)
}
