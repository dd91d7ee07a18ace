package oracle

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
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/go-zeromq/zmq4"
)

const (
	// notebookCommand is the name under which the scripts call the test binary as a client of
	// Jupyter.
	notebookCommand = "notebook"
	cellSeparator   = "\n--\n"
	frameDelimiter  = "<IDS|MSG>"
	dialInterval    = 10 * time.Millisecond
)

// runNotebook runs the cells on standard input in a new kernel, as JupyterLab does for the file in
// args. Without a file, it is like nbconvert. Values, printed text and the status of each cell go
// to standard output, and the kernel's notes and errors to standard error. A failed cell does not
// end the run.
func runNotebook(args []string) error {
	cells, err := io.ReadAll(os.Stdin)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	k := &kernel{sockets: filepath.Join(dir, "k"), key: rand.Text(), interactive: len(args) > 0}
	process, err := k.start(args)
	if err != nil {
		return err
	}
	defer process.Process.Kill()
	if err := k.connect(); err != nil {
		return err
	}
	for i, cell := range strings.Split(strings.TrimSuffix(string(cells), "\n"), cellSeparator) {
		if err := k.execute(i+1, cell); err != nil {
			return err
		}
	}
	if _, err := k.send(k.control, "shutdown_request", object{"restart": false}); err != nil {
		return err
	}
	return process.Wait()
}

type object = map[string]any

// kernel is the connection to "farm jupyter kernel".
type kernel struct {
	sockets, key          string
	interactive           bool
	shell, control, iopub zmq4.Socket
}

// message has the parts of the kernel's messages that a notebook shows.
type message struct {
	Header, Parent struct {
		ID   string `json:"msg_id"`
		Type string `json:"msg_type"`
	}
	Content struct {
		State              string `json:"execution_state"`
		Status, Name, Text string
		Data, Transient    object
		Traceback          []string
	}
}

func (k *kernel) start(args []string) (*exec.Cmd, error) {
	config := object{"transport": "ipc", "ip": k.sockets, "key": k.key, "signature_scheme": "hmac-sha256",
		"shell_port": 1, "control_port": 2, "iopub_port": 3, "stdin_port": 4, "hb_port": 5}
	if k.interactive {
		path, err := filepath.Abs(args[0])
		if err != nil {
			return nil, err
		}
		config["jupyter_session"] = path
		if _, err := os.Stat(path); err != nil {
			if err := os.WriteFile(path, []byte(`{"cells": [], "metadata": {}, "nbformat": 4, "nbformat_minor": 5}`), 0o644); err != nil {
				return nil, err
			}
		}
	}
	if err := os.WriteFile(k.sockets+".json", []byte(encode(config)), 0o600); err != nil {
		return nil, err
	}
	process := exec.Command("farm", "jupyter", "kernel", k.sockets+".json")
	process.Stderr = os.Stderr
	return process, process.Start()
}

// connect returns when the kernel has confirmed the subscription, so that no output gets lost.
func (k *kernel) connect() error {
	options := []zmq4.Option{zmq4.WithDialerRetry(dialInterval), zmq4.WithDialerMaxRetries(int(stopTime / dialInterval)), zmq4.WithLogger(log.New(io.Discard, "", 0))}
	ctx := context.Background()
	k.shell, k.control, k.iopub = zmq4.NewDealer(ctx, options...), zmq4.NewDealer(ctx, options...), zmq4.NewSub(ctx, options...)
	for i, socket := range []zmq4.Socket{k.shell, k.control, k.iopub} {
		if err := socket.Dial(fmt.Sprint("ipc://", k.sockets, "-", i+1)); err != nil {
			return err
		}
	}
	if err := k.iopub.SetOption(zmq4.OptionSubscribe, ""); err != nil {
		return err
	}
	for {
		m, err := receive(k.iopub)
		if err != nil || m.Header.Type == "iopub_welcome" {
			return err
		}
	}
}

func (k *kernel) send(to zmq4.Socket, kind string, content object) (id string, err error) {
	id = rand.Text()
	header := object{"msg_id": id, "session": k.key, "msg_type": kind, "version": "5.3"}
	parts := [][]byte{[]byte(encode(header)), []byte("{}"), []byte("{}"), []byte(encode(content))}
	signature := hmac.New(sha256.New, []byte(k.key))
	signature.Write(slices.Concat(parts...))
	frames := append([][]byte{[]byte(frameDelimiter), hex.AppendEncode(nil, signature.Sum(nil))}, parts...)
	return id, to.Send(zmq4.NewMsgFrom(frames...))
}

func receive(from zmq4.Socket) (message, error) {
	var m message
	raw, err := from.Recv()
	if err != nil {
		return m, err
	}
	at := slices.IndexFunc(raw.Frames, func(frame []byte) bool { return string(frame) == frameDelimiter })
	parts := raw.Frames[at+2:] // the header, that of the parent, metadata and the content
	err = errors.Join(json.Unmarshal(parts[0], &m.Header), json.Unmarshal(parts[1], &m.Parent), json.Unmarshal(parts[3], &m.Content))
	return m, err
}

func (k *kernel) execute(number int, code string) error {
	id, err := k.send(k.shell, "execute_request", object{"code": code, "allow_stdin": k.interactive})
	if err != nil {
		return err
	}
	for idle := false; !idle; {
		m, err := receive(k.iopub)
		if err != nil {
			return err
		}
		if m.Parent.ID == id {
			m.show()
			idle = m.Content.State == "idle"
		}
	}
	reply, err := receive(k.shell)
	fmt.Printf("[cell %d: %s]\n", number, reply.Content.Status)
	return err
}

// show prints a message. It leaves out progress bars, which later messages replace.
func (m message) show() {
	c := m.Content
	isNote := m.Header.Type == "display_data" && len(c.Data) == 1
	switch {
	case len(c.Transient) > 0:
	case isNote:
		fmt.Fprintln(os.Stderr, c.Data["text/plain"])
	case c.Name == "stdout":
		fmt.Print(c.Text)
	case c.Name == "stderr":
		fmt.Fprint(os.Stderr, c.Text)
	case c.Traceback != nil:
		fmt.Fprintln(os.Stderr, strings.Join(c.Traceback, "\n"))
	case c.Data != nil:
		fmt.Println(c.Data["text/plain"], slices.Sorted(maps.Keys(c.Data)))
	}
}
