package protocol

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-zeromq/zmq4"
	"github.com/go-zeromq/zmq4/security/null"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// patience limits each wait of a test.
const patience = time.Minute

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

type testServer struct {
	*Server
	t      *testing.T
	config Config
	client *Codec
	logged chan string
}

func start(t *testing.T, stall time.Duration) *testServer {
	dir, err := os.MkdirTemp("", "farm-") // the path of a socket must be short
	check(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	s := &testServer{t: t, client: NewCodec("key"), logged: make(chan string, 1000),
		config: Config{Transport: "ipc", IP: filepath.Join(dir, "k"), Shell: 1, Control: 2, IOPub: 3, Stdin: 4, Heartbeat: 5, Key: "key"}}
	s.Server, err = listen(s.config, func(format string, args ...any) { s.logged <- fmt.Sprintf(format, args...) }, stall)
	check(t, err)
	t.Cleanup(s.Close)
	return s
}

func (s *testServer) dialRaw(port int) net.Conn {
	network, address := s.config.Address(port)
	raw, err := net.Dial(network, address)
	check(s.t, err)
	check(s.t, raw.SetDeadline(time.Now().Add(patience)))
	s.t.Cleanup(func() { raw.Close() })
	return raw
}

func (s *testServer) dial(port int, kind zmq4.SocketType, identity string) *zmq4.Conn {
	conn, err := zmq4.Open(s.dialRaw(port), null.Security(), kind, zmq4.SocketIdentity(identity), false, nil)
	check(s.t, err)
	return conn
}

func (s *testServer) subscribe() *zmq4.Conn {
	conn := s.dial(s.config.IOPub, zmq4.Sub, "")
	check(s.t, conn.SendMsg(zmq4.NewMsg([]byte{1})))
	if m := s.receive(conn); m.Type != "iopub_welcome" {
		s.t.Fatalf("the first message is %s", m.Type)
	}
	return conn
}

func (s *testServer) receive(conn *zmq4.Conn) *Message {
	s.t.Helper()
	msg, err := conn.RecvMsg()
	check(s.t, err)
	m, err := NewCodec("key").Decode(msg.Frames)
	check(s.t, err)
	return m
}

func (s *testServer) frames(codec *Codec, kind string) [][]byte {
	frames, err := codec.Encode(nil, kind, nil, nil)
	check(s.t, err)
	return frames
}

// request sends a request, which must be the next one that the server delivers.
func (s *testServer) request(conn *zmq4.Conn) *Request {
	s.t.Helper()
	check(s.t, conn.SendMsg(zmq4.NewMsgFrom(s.frames(s.client, "good_request")...)))
	req := next(s.t, s.Shell)
	if req.Type != "good_request" {
		s.t.Fatalf("the server delivered %s", req.Type)
	}
	return req
}

func next[T any](t *testing.T, from <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-from:
	case <-time.After(patience):
		t.Fatal("nothing arrived")
	}
	return value
}

func (s *testServer) wantLog(part string) {
	s.t.Helper()
	if line := next(s.t, s.logged); !strings.Contains(line, part) {
		s.t.Errorf("the log has %q, want %q", line, part)
	}
}

func wantClosed(t *testing.T, conn io.Reader) {
	t.Helper()
	if _, err := io.Copy(io.Discard, conn); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the server keeps the connection")
	}
}

func TestInvalidMessagesAreIgnored(t *testing.T) {
	s := start(t, patience)
	conn := s.dial(s.config.Shell, zmq4.Dealer, "a")
	first := s.frames(s.client, "first_request")
	check(t, conn.SendMsg(zmq4.NewMsgFrom(first...)))
	next(t, s.Shell)
	changed, unsigned := s.frames(s.client, "bad_request"), s.frames(s.client, "bad_request")
	changed[5], unsigned[1] = []byte(`{"code":"1"}`), nil
	for _, c := range []struct {
		frames [][]byte
		log    string
	}{
		{s.frames(NewCodec("other key"), "bad_request"), "signature is wrong"},
		{changed, "signature is wrong"},
		{unsigned, "signature is wrong"},
		{first, "arrived before"},
		{first[:5], "missing"},
		{first[1:], "missing"},
	} {
		check(t, conn.SendMsg(zmq4.NewMsgFrom(c.frames...)))
		s.request(conn)
		s.wantLog(c.log)
	}
}

func TestLargeMessagesEndTheirConnection(t *testing.T) {
	s := start(t, patience)
	long := func(flags byte, size uint64) []byte {
		return binary.BigEndian.AppendUint64([]byte{flagLong | flags}, size)
	}
	for _, sent := range [][]byte{
		long(0, 1<<62),
		slices.Concat(long(flagMore, MaxMessage), make([]byte, MaxMessage), []byte{0, 1}),
		bytes.Repeat([]byte{flagMore, 0}, maxFrames+1),
	} {
		conn := s.dial(s.config.Shell, zmq4.Dealer, "a")
		_, err := conn.Write(sent)
		check(t, err)
		s.wantLog(errTooLarge.Error())
		wantClosed(t, conn)
	}
	// The limits apply to each message, not to a connection.
	heart := s.dial(s.config.Heartbeat, zmq4.Req, "a")
	for range 2 {
		check(t, heart.SendMsg(zmq4.NewMsgFrom(nil, make([]byte, MaxMessage))))
		if echo, err := heart.RecvMsg(); err != nil || len(echo.Frames) != 2 || len(echo.Frames[1]) != MaxMessage {
			t.Fatalf("the heartbeat has %d frames: %v", len(echo.Frames), err)
		}
	}
}

// cutMetadata is a handshake in which a property has no value.
type cutMetadata struct{ zmq4.Security }

func (cutMetadata) Handshake(conn *zmq4.Conn, _ bool) error {
	if _, err := conn.RecvCmd(); err != nil {
		return err
	}
	conn.Peer.Meta["Socket-Type"] = string(zmq4.Router)
	return conn.SendCmd(zmq4.CmdReady, []byte("\x01a"))
}

func TestBadHandshakesDisturbNoOtherClient(t *testing.T) {
	s := start(t, time.Hour)
	s.dialRaw(s.config.Shell) // stays silent
	_, err := zmq4.Open(s.dialRaw(s.config.Shell), cutMetadata{null.Security()}, zmq4.Dealer, nil, false, nil)
	check(t, err)
	s.wantLog("malformed handshake")
	s.request(s.dial(s.config.Shell, zmq4.Dealer, "a"))
}

func TestConnectionsAreLimited(t *testing.T) {
	s := start(t, time.Hour)
	for range maxPeers {
		s.dial(s.config.Stdin, zmq4.Dealer, "")
	}
	wantClosed(t, s.dialRaw(s.config.Stdin))

	s = start(t, time.Millisecond)
	wantClosed(t, s.dialRaw(s.config.Stdin))
}

func TestSubscribersCannotStallThePublisher(t *testing.T) {
	s := start(t, time.Second)
	req := s.request(s.dial(s.config.Shell, zmq4.Dealer, "a"))
	stalled, reader := s.subscribe(), s.subscribe()
	for range 8 {
		s.subscribe().Close()
	}
	const messages = 2000 // more than the buffers of a connection hold
	done := make(chan struct{})
	go func() {
		defer close(done)
		for i := range messages {
			req.Publish("stream", Object{"number": i, "text": strings.Repeat("x", 1000)})
		}
	}()
	for i := range messages {
		var got struct{ Number int }
		check(t, json.Unmarshal(s.receive(reader).Content, &got))
		if got.Number != i {
			t.Fatalf("message %d arrived in place of %d", got.Number, i)
		}
	}
	next(t, done)
	wantClosed(t, stalled)
}

func TestReplyFollowsAReconnectedClient(t *testing.T) {
	s := start(t, patience)
	old := s.dial(s.config.Shell, zmq4.Dealer, "a")
	req := s.request(old)
	old.Close()
	again := s.dial(s.config.Shell, zmq4.Dealer, "a")
	s.request(again)
	s.request(s.dial(s.config.Shell, zmq4.Dealer, "b"))
	req.Reply(nil)
	if m := s.receive(again); m.Type != "good_reply" || !bytes.Equal(m.Parent, req.Header) {
		t.Errorf("the reply is %s to %s", m.Type, m.Parent)
	}
}

func TestReadConfig(t *testing.T) {
	const good = `{"transport":"tcp","ip":"127.0.0.1","shell_port":1,"control_port":2,"iopub_port":3,"stdin_port":4,"hb_port":5,"signature_scheme":"hmac-sha256","key":"secret"}`
	for _, c := range [][3]string{
		{`"secret"`, `""`, "key is empty"}, {"sha256", "md5", "only hmac-sha256"}, {"tcp", "udp", "neither tcp nor ipc"},
		{"hb_port", "other", "port is missing"}, {"}", "", "unexpected EOF"},
	} {
		path := filepath.Join(t.TempDir(), "kernel.json")
		check(t, os.WriteFile(path, []byte(strings.Replace(good, c[0], c[1], 1)), 0o600))
		if _, err := ReadConfig(path); err == nil || !strings.Contains(err.Error(), c[2]) {
			t.Errorf("%v: %v", c, err)
		}
	}
}
