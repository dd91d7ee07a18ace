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

// throughNotebook is the jobInterface that runs %map in a Jupyter kernel. Each new kernel runs the
// notebook from its top.
type throughNotebook struct {
	hangUp context.CancelFunc
	shell  zmq4.Socket
	key    string
}

// adapt keeps only the number of inputs of a plan. %map ends at its first failure, and stores its
// results in a variable instead of folding them.
func (*throughNotebook) adapt(p jobPlan) jobPlan { return jobPlan{Inputs: p.Inputs} }

func (k *throughNotebook) start(ctx context.Context, j *clientJob) error {
	k.key = rand.Text()
	config := fmt.Sprintf(`{"transport": "ipc", "ip": %q, "shell_port": 1, "control_port": 2, "iopub_port": 3, "stdin_port": 4, "hb_port": 5,
		"signature_scheme": "hmac-sha256", "key": %q}`, j.path("k"), k.key)
	if err := writeFiles(j.path(""), map[string][]byte{"kernel.json": []byte(config)}); err != nil {
		return err
	}
	if err := j.spawn(nil, "jupyter", "kernel", "kernel.json"); err != nil {
		return err
	}
	ctx, k.hangUp = context.WithTimeout(ctx, 2*healthLimit)
	k.shell = zmq4.NewDealer(ctx, zmq4.WithDialerRetry(pollEvery), zmq4.WithDialerMaxRetries(int(healthLimit/pollEvery)), zmq4.WithLogger(log.New(io.Discard, "", 0)))
	// With the transport "ipc", a socket has the path IP-PORT. Port 1 is the shell channel.
	if err := k.shell.Dial("ipc://" + j.path("k-1")); err != nil {
		return err
	}
	cell := "%ns " + j.name + "\nimport (\"errors\"; \"farm\")\n" + fmt.Sprintf(stepSource, "Gate", 0) +
		fmt.Sprintf("Gate, numbers := 0, make([]int, %d)\nfor n := range numbers { numbers[n] = n }", j.Inputs)
	if err := errors.Join(k.send(cell), k.awaitReply()); err != nil {
		return err
	}
	return k.send("%map squares = Step numbers")
}

// send lets the kernel run a cell.
func (k *throughNotebook) send(code string) error {
	content, err := json.Marshal(map[string]string{"code": code})
	if err != nil {
		return err
	}
	// A Jupyter message has a header, a parent header, metadata and content. A delimiter and the
	// signature of these four parts precede them.
	parts := [][]byte{fmt.Appendf(nil, `{"msg_id": %q, "msg_type": "execute_request"}`, rand.Text()), []byte("{}"), []byte("{}"), content}
	mac := hmac.New(sha256.New, []byte(k.key))
	for _, part := range parts {
		mac.Write(part)
	}
	return k.shell.Send(zmq4.NewMsgFrom(append([][]byte{[]byte("<IDS|MSG>"), hex.AppendEncode(nil, mac.Sum(nil))}, parts...)...))
}

// awaitReply returns an error unless the next cell succeeds.
func (k *throughNotebook) awaitReply() error {
	m, err := k.shell.Recv()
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
func (*throughNotebook) find(ctx context.Context, j *clientJob) (id, gate string) {
	var text string
	var notes struct {
		Maps map[string]struct{ Job, Copy string }
	}
	// The kernel keeps its notes as JSON in a namespace beside the notebook's.
	if j.farm().Namespace(j.name+".pxmem").Get(ctx, "notes", &text) != nil || json.Unmarshal([]byte(text), &notes) != nil {
		return "", ""
	}
	return notes.Maps["squares"].Job, notes.Maps["squares"].Copy
}

func (k *throughNotebook) kill(_ context.Context, j *clientJob, _ *mathrand.Rand) error {
	defer k.hangUp()
	return j.killProcess()
}

func (k *throughNotebook) finish(ctx context.Context, j *clientJob) (outcome, delivered string, err error) {
	defer k.hangUp()
	if err := k.awaitReply(); err != nil {
		return "", "", err
	}
	v, err := j.farm().Namespace(j.name).Variable(ctx, "squares")
	if err != nil {
		return "", "", err
	}
	return outcomeText("succeeded", 0, strings.Split(strings.Trim(string(v.JSON), "[]"), ",")), v.Type, nil
}
