package chaos

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	mathrand "math/rand/v2"
	"strings"

	"github.com/go-zeromq/zmq4"
)

// notebookClient is the clientKind of the scenario "clients" that runs %map in a Jupyter kernel. It
// plays the notebook, and sends the cells over ZeroMQ. Each new kernel runs the notebook from its
// top.
type notebookClient struct {
	closeSocket context.CancelFunc
	shell       zmq4.Socket
	key         string // signs the messages
}

// adapt keeps only the number of inputs of a plan. %map ends at its first failure, and stores its
// results in a variable instead of folding them.
func (*notebookClient) adapt(p jobPlan) jobPlan { return jobPlan{Inputs: p.Inputs} }

// start starts a kernel, runs a cell that declares the job, and sends %map without waiting for its
// end.
func (c *notebookClient) start(ctx context.Context, j *clientJob) error {
	c.key = rand.Text()
	config := fmt.Sprintf(`{"transport": "ipc", "ip": %q, "shell_port": 1, "control_port": 2, "iopub_port": 3, "stdin_port": 4, "hb_port": 5,
		"signature_scheme": "hmac-sha256", "key": %q}`, j.path("k"), c.key)
	if err := writeFiles(j.path(""), map[string][]byte{"kernel.json": []byte(config)}); err != nil {
		return err
	}
	if err := j.spawn(nil, "jupyter", "kernel", "kernel.json"); err != nil {
		return err
	}
	ctx, c.closeSocket = context.WithTimeout(ctx, 2*healthTimeout)
	c.shell = zmq4.NewDealer(ctx, zmq4.WithDialerRetry(pollInterval), zmq4.WithDialerMaxRetries(int(healthTimeout/pollInterval)), zmq4.WithLogger(log.New(io.Discard, "", 0)))
	// With the transport "ipc", a socket has the path IP-PORT. Port 1 is the shell channel.
	if err := c.shell.Dial("ipc://" + j.path("k-1")); err != nil {
		return err
	}
	const failEvery = 0 // no input fails
	cell := "%ns " + j.name + "\nimport (\"errors\"; \"farm\")\n" + fmt.Sprintf(stepSource, "Gate", failEvery) +
		fmt.Sprintf("Gate, numbers := 0, make([]int, %d)\nfor n := range numbers { numbers[n] = n }", j.Inputs)
	if err := errors.Join(c.send(cell), c.awaitReply()); err != nil {
		return err
	}
	return c.send("%map squares = Step numbers")
}

// send lets the kernel run a cell.
func (c *notebookClient) send(code string) error {
	content, err := json.Marshal(map[string]string{"code": code})
	if err != nil {
		return err
	}
	// A Jupyter message has a header, a parent header, metadata and content. A delimiter and the
	// signature of these four parts precede them.
	parts := [][]byte{fmt.Appendf(nil, `{"msg_id": %q, "msg_type": "execute_request"}`, rand.Text()), []byte("{}"), []byte("{}"), content}
	mac := hmac.New(sha256.New, []byte(c.key))
	for _, part := range parts {
		mac.Write(part)
	}
	delimiter, signature := []byte("<IDS|MSG>"), hex.AppendEncode(nil, mac.Sum(nil))
	frames := append([][]byte{delimiter, signature}, parts...)
	return c.shell.Send(zmq4.NewMsgFrom(frames...))
}

// awaitReply returns an error unless the next cell succeeds.
func (c *notebookClient) awaitReply() error {
	m, err := c.shell.Recv()
	if err != nil {
		return err
	}
	var reply struct{ Status string }
	content := m.Frames[len(m.Frames)-1]
	if json.Unmarshal(content, &reply) != nil || reply.Status != "ok" {
		return fmt.Errorf("a cell has ended with %s", content)
	}
	return nil
}

// find reads the notes that the kernel keeps about its maps. %map runs on a copy of the notebook's
// namespace, so the variable Gate is in that copy.
func (*notebookClient) find(ctx context.Context, j *clientJob) (id, gate string) {
	var text string
	var notes struct {
		Maps map[string]struct{ Job, Copy string }
	}
	// The kernel keeps its notes as JSON in a namespace beside the notebook's.
	if j.farmClient().Namespace(j.name+".pxmem").Get(ctx, "notes", &text) != nil || json.Unmarshal([]byte(text), &notes) != nil {
		return "", ""
	}
	return notes.Maps["squares"].Job, notes.Maps["squares"].Copy
}

func (c *notebookClient) kill(_ context.Context, j *clientJob, _ *mathrand.Rand) error {
	defer c.closeSocket()
	return j.killProcess()
}

func (c *notebookClient) finish(ctx context.Context, j *clientJob) (outcome, delivered string, err error) {
	defer c.closeSocket()
	if err := c.awaitReply(); err != nil {
		return "", "", err
	}
	v, err := j.farmClient().Namespace(j.name).Variable(ctx, "squares")
	if err != nil {
		return "", "", err
	}
	squares := strings.Split(strings.Trim(string(v.JSON), "[]"), ",")
	// A notebook prints no results, so the type of the variable stands for what it has delivered.
	return outcomeText("succeeded", 0 /* hash */, squares), v.Type, nil
}
