package jupyter

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-zeromq/zmq4"

	"farm/cmd/farm/internal/jupyter/protocol"
	"farm/localfarm"
	"farm/tasks"
)

// patience limits each wait of a test.
const patience = 2 * time.Minute

var testDir string

func TestMain(m *testing.M) {
	var err error
	if testDir, err = os.MkdirTemp("", "farm-jupyter-"); err != nil {
		panic(err)
	}
	defer os.RemoveAll(testDir)
	os.Setenv("FARM_CONFIG_DIR", testDir)
	os.Unsetenv("FARM_ADDR")
	os.Unsetenv("FARM_TOKEN")
	m.Run()
	if shared != nil {
		shared.Close()
		shared.nodes.Stop()
	}
}

var otherCommand = flag.String("command", "", "test the farm command at this `path`, such as that of a release")

var binary = sync.OnceValues(func() (string, error) {
	if *otherCommand != "" {
		return *otherCommand, nil
	}
	return localfarm.Build(testDir)
})

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// must is check for a call with a result: must(f())(t).
func must[T any](value T, err error) func(testing.TB) T {
	return func(t testing.TB) T {
		t.Helper()
		check(t, err)
		return value
	}
}

// testFarm is a farm of three real nodes.
type testFarm struct {
	*tasks.Client
	nodes *localfarm.Cluster
}

var shared *testFarm

// sharedFarm returns the farm of all tests. They must not run in parallel.
func sharedFarm(t *testing.T) *testFarm {
	if shared == nil {
		nodes := must(localfarm.Start(context.Background(), localfarm.ClusterOptions{Dir: filepath.Join(testDir, "data"), Binary: must(binary())(t), Args: []string{"--slots", "2"}}))(t)
		shared = &testFarm{must(tasks.Options{Token: nodes.Token(), Timeout: patience}.Dial(context.Background(), nodes.Addrs()...))(t), nodes}
	}
	return shared
}

func (f *testFarm) env() []string {
	return []string{"FARM_ADDR=" + strings.Join(f.nodes.Addrs(), ","), "FARM_TOKEN=" + f.nodes.Token()}
}

// client is a front end of Jupyter with the process of its kernel.
type client struct {
	t      *testing.T
	dir    string // working folder of the kernel
	env    []string
	config protocol.Config
	codec  *protocol.Codec
	batch  bool // the client is like nbconvert

	process        *exec.Cmd
	hangUp         func()
	shell, control zmq4.Socket
	messages       chan *protocol.Message // of all sockets
	unread         map[string][]message   // by the ID of their request
}

// openNotebookOn starts a kernel for a notebook with a file name, or for none.
func openNotebookOn(t *testing.T, file string, env ...string) *client {
	c := newClient(t, file, env...)
	c.start()
	return c
}

func open(t *testing.T) *client { return openNotebookOn(t, "test.ipynb", sharedFarm(t).env()...) }

func newClient(t *testing.T, file string, env ...string) *client {
	dir := must(os.MkdirTemp(testDir, ""))(t) // the path of a socket must be short
	c := &client{t: t, dir: dir, env: env, config: protocol.Config{
		Transport: "ipc", IP: filepath.Join(dir, "k"), Shell: 1, Control: 2, IOPub: 3, Stdin: 4, Heartbeat: 5, Scheme: "hmac-sha256", Key: rand.Text(),
	}}
	if file != "" {
		c.config.Notebook = filepath.Join(dir, file)
	}
	c.codec = protocol.NewCodec(c.config.Key)
	t.Cleanup(c.kill)
	return c
}

func (c *client) start() {
	file := c.config.IP + ".json"
	check(c.t, os.WriteFile(file, must(json.Marshal(c.config))(c.t), 0o600))
	c.process = exec.Command(must(binary())(c.t), "jupyter", "kernel", file)
	c.process.Dir, c.process.Env, c.process.Stderr, c.process.WaitDelay = c.dir, slices.Concat(os.Environ(), c.env, []string{fmt.Sprint("JPY_PARENT_PID=", os.Getpid())}), c.t.Output(), time.Second
	check(c.t, c.process.Start())

	ctx, cancel := context.WithCancel(context.Background())
	messages := make(chan *protocol.Message, 10_000)
	c.hangUp, c.messages, c.unread = cancel, messages, map[string][]message{}
	dial := func(open func(context.Context, ...zmq4.Option) zmq4.Socket, port int) zmq4.Socket {
		const pause = 10 * time.Millisecond
		s := open(ctx, zmq4.WithDialerRetry(pause), zmq4.WithDialerMaxRetries(int(patience/pause)), zmq4.WithLogger(log.New(io.Discard, "", 0)))
		_, path := c.config.Address(port)
		check(c.t, s.Dial("ipc://"+path))
		go func() {
			for msg, err := s.Recv(); err == nil; msg, err = s.Recv() {
				if m, err := c.codec.Decode(msg.Frames); err == nil {
					messages <- m
				}
			}
		}()
		return s
	}
	c.shell, c.control = dial(zmq4.NewDealer, c.config.Shell), dial(zmq4.NewDealer, c.config.Control)
	check(c.t, dial(zmq4.NewSub, c.config.IOPub).SetOption(zmq4.OptionSubscribe, ""))
	c.await("", func(m message) bool { return m.kind == "iopub_welcome" })
}

func (c *client) kill() {
	if c.process != nil && c.process.ProcessState == nil {
		c.process.Process.Kill()
		c.process.Wait()
		c.hangUp()
	}
}

func (c *client) shutDown(restart bool) {
	c.t.Helper()
	c.outcome(c.send(c.control, "shutdown_request", object{"restart": restart}))
	check(c.t, c.process.Wait())
	c.hangUp()
}

// message has the fields of all messages that the tests read.
type message struct {
	kind           string
	Status         string
	ExecutionState string `json:"execution_state"`
	Name, Text     string
	Data           map[string]string
	Ename          string
	Traceback      []string
	Matches        []string
	CursorStart    int                `json:"cursor_start"`
	CursorEnd      int                `json:"cursor_end"`
	Count          int                `json:"execution_count"`
	Expressions    map[string]message `json:"user_expressions"`
}

// send sends a request and returns its ID.
func (c *client) send(to zmq4.Socket, kind string, content object) string {
	frames := must(c.codec.Encode(nil, kind, nil, content))(c.t)
	check(c.t, to.Send(zmq4.NewMsgFrom(frames...)))
	return idIn(frames[2])
}

func idIn(header []byte) string {
	var h struct {
		ID string `json:"msg_id"`
	}
	json.Unmarshal(header, &h)
	return h.ID
}

// await waits until a message about a request meets a condition.
func (c *client) await(id string, condition func(message) bool) {
	c.t.Helper()
	for i := 0; ; {
		for ; i < len(c.unread[id]); i++ {
			if condition(c.unread[id][i]) {
				return
			}
		}
		select {
		case m := <-c.messages:
			got := message{kind: m.Type}
			check(c.t, json.Unmarshal(m.Content, &got))
			c.unread[idIn(m.Parent)] = append(c.unread[idIn(m.Parent)], got)
		case <-time.After(patience):
			c.t.Fatalf("the kernel has sent only %+v", c.unread[id])
		}
	}
}

// outcome is the reply to a request, and its output.
type outcome struct {
	reply   message
	outputs []message
}

func (c *client) outcome(id string) (o outcome) {
	c.t.Helper()
	isReply := func(m message) bool { return strings.HasSuffix(m.kind, "_reply") }
	c.await(id, isReply)
	c.await(id, func(m message) bool { return m.ExecutionState == "idle" })
	for _, m := range c.unread[id] {
		if isReply(m) {
			o.reply = m
		} else if m.kind != "status" && m.kind != "execute_input" {
			o.outputs = append(o.outputs, m)
		}
	}
	return o
}

// text returns all outputs as plain text.
func (o outcome) text() string {
	var b strings.Builder
	for _, m := range o.outputs {
		b.WriteString(m.Text)
		if line := m.Data["text/plain"] + strings.Join(m.Traceback, "\n"); line != "" {
			b.WriteString(line + "\n")
		}
	}
	return strings.TrimSuffix(b.String(), "\n")
}

// form returns the last output of a media type.
func (o outcome) form(media string) (found string) {
	for _, m := range o.outputs {
		found = cmp.Or(m.Data[media], found)
	}
	return found
}

func (c *client) submit(code string) string {
	return c.send(c.shell, "execute_request", object{"code": code, "allow_stdin": !c.batch})
}

// submitAndSee submits a cell, and waits until it has printed.
func (c *client) submitAndSee(code string) string {
	c.t.Helper()
	id := c.submit(code)
	c.await(id, func(m message) bool { return m.kind == "stream" || m.kind == "error" })
	return id
}

// ends waits for the end of a cell, whose reply must have a status, and whose output must contain
// the parts.
func (c *client) ends(id, status string, parts ...string) outcome {
	c.t.Helper()
	o := c.outcome(id)
	if o.reply.Status != status {
		c.t.Fatalf("the status is %s, want %s:\n%.2000s", o.reply.Status, status, o.text())
	}
	contains(c.t, o.text(), parts...)
	return o
}

func contains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing in:\n%.2000s", part, text)
		}
	}
}

func (c *client) run(code string, parts ...string) outcome {
	c.t.Helper()
	return c.ends(c.submit(code), "ok", parts...)
}

func (c *client) fails(code string, parts ...string) outcome {
	c.t.Helper()
	return c.ends(c.submit(code), "error", parts...)
}

// shows runs a cell, whose whole output must be want.
func (c *client) shows(code, want string) {
	c.t.Helper()
	if got := c.run(code).text(); got != want {
		c.t.Errorf("%s shows\n%s\nwant\n%s", code, got, want)
	}
}
