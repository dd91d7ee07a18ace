package remote

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"farm/cmd/farm/internal/remote/tunnel"
)

// A login runs the script of binary.go on a host. The script first prints a greeting, which
// describes the host, and then follows the steps that this process writes to its input. After the
// step attach, the input and the output carry the tunnel of the worker.

const (
	// answerTimeout limits the wait for each answer of a host's shell, and for progress of a copy.
	answerTimeout = time.Minute
	// maxNoiseBytes limits what the user's shell can print before the greeting.
	maxNoiseBytes = 1 << 20
	// exitTimeout is the time that ssh has to explain itself after its output has ended.
	exitTimeout = 2 * time.Second
	// maxStderrBytes limits the end of ssh's standard error that an error quotes.
	maxStderrBytes = 1000
)

// login is one process of ssh or srun. It is a tunnel.Link.
type login struct {
	cmd     *exec.Cmd
	kill    context.CancelFunc
	exited  chan struct{}
	input   *os.File
	output  *os.File
	lines   *bufio.Reader // of output
	stderr  stderrTail
	timeout time.Duration // the time limit for the host's next answer
	greeted bool
	guard   *exec.Cmd   // the local shell that ends the worker if this process dies; nil before attach
	started atomic.Bool // the binary has answered after attach
}

// startLogin starts a process that runs a command on a host, until ctx ends.
func startLogin(ctx context.Context, process func(context.Context) *exec.Cmd) (*login, error) {
	stdin, input, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer stdin.Close()
	output, stdout, err := os.Pipe()
	if err != nil {
		_ = input.Close()
		return nil, err
	}
	defer stdout.Close()
	l := &login{exited: make(chan struct{}), input: input, output: output, lines: bufio.NewReader(output), timeout: answerTimeout}
	ctx, l.kill = context.WithCancel(ctx)
	context.AfterFunc(ctx, func() { _ = output.Close() })
	l.cmd = process(ctx)
	l.stderr.program = l.cmd.Args[0]
	l.cmd.Stdin, l.cmd.Stdout, l.cmd.Stderr = stdin, stdout, &l.stderr
	if err := l.cmd.Start(); err != nil {
		l.kill()
		_ = input.Close()
		return nil, err
	}
	go func() {
		_ = l.cmd.Wait() // exitError reads the state
		close(l.exited)
	}()
	return l, nil
}

// greet waits for the greeting of the host.
func (l *login) greet() (g greeting, err error) {
	err = l.readUntil(func(line string) (found bool) {
		g, found = parseGreeting(line)
		return found
	})
	l.greeted = l.greeted || err == nil
	return g, err
}

// readUntil reads lines until one is the awaited answer.
func (l *login) readUntil(isAnswer func(line string) bool) error {
	if err := l.output.SetReadDeadline(time.Now().Add(l.timeout)); err != nil {
		return err
	}
	var lastWords string // the newest line of the user's shell, which may refuse the login
	for noiseBytes := 0; noiseBytes < maxNoiseBytes; {
		line, err := l.lines.ReadSlice('\n')
		if errors.Is(err, os.ErrDeadlineExceeded) {
			text := fmt.Sprintf("it has not answered within %v%s%s", l.timeout, l.stderr.remark(), lastWords)
			return &loginError{cause: silent, text: text}
		}
		if err != nil && !errors.Is(err, bufio.ErrBufferFull) { // a long line arrives in pieces
			return fmt.Errorf("%w%s", l.exitError(), lastWords)
		}
		if isAnswer(string(line)) {
			return nil
		}
		noiseBytes += len(line)
		if text := strings.TrimSpace(string(line)); text != "" {
			lastWords = fmt.Sprintf("; its last words were %.200q", text)
		}
	}
	return errors.New("its shell prints too much")
}

// attach makes a host that has greeted run tunnel.Attach. First it starts a guard: a local shell
// that waits on a pipe from this process. If this process dies, the pipe closes, and the guard
// writes tunnel.Farewell into the tunnel, so the worker ends.
func (l *login) attach() error {
	guard := exec.Command("/bin/sh", "-c", "read -r line; echo "+tunnel.Farewell)
	guard.Stdout = l.input
	guard.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if _, err := guard.StdinPipe(); err != nil {
		return err
	}
	if err := guard.Start(); err != nil {
		return err
	}
	l.guard = guard
	_, err := fmt.Fprintln(l.input, stepAttach)
	return err
}

func (l *login) Read(b []byte) (int, error) {
	n, err := l.lines.Read(b)
	if n > 0 {
		l.started.Store(true)
	}
	return n, err
}

func (l *login) Write(b []byte) (int, error)       { return l.input.Write(b) }
func (l *login) SetReadDeadline(t time.Time) error { return l.output.SetReadDeadline(t) }

// Close ends the reads. ssh keeps running until stop, so that it can explain why a session has
// ended.
func (l *login) Close() error { return l.output.Close() }

// endGracefully lets tunnel.Attach end by itself, so that Slurm records a success.
func (l *login) endGracefully() {
	l.stopGuard()                                 // it would keep the input open
	_, _ = fmt.Fprintln(l.input, tunnel.Farewell) // stop follows in any case
	_ = l.input.Close()
	select {
	case <-l.exited:
	case <-time.After(exitTimeout):
	}
}

// stop ends ssh and the guard. It sends no tunnel.Farewell, so the worker waits for another
// session.
func (l *login) stop() {
	l.kill()
	<-l.exited
	l.stopGuard()
	_ = l.input.Close()
}

func (l *login) stopGuard() {
	if l.guard != nil {
		_ = l.guard.Process.Kill()
		_ = l.guard.Wait() // it was killed
	}
}

// sshFailed is the exit code with which ssh reports its own errors.
const sshFailed = 255

// firstSignalCode is the lowest exit code that stands for a signal.
const firstSignalCode = 128

// exitError returns the reason why the output of ssh has ended.
func (l *login) exitError() error {
	select {
	case <-l.exited:
	case <-time.After(exitTimeout):
		return &loginError{cause: silent, text: "it does not answer" + l.stderr.remark()}
	}
	text, code := l.stderr.String(), l.cmd.ProcessState.ExitCode()
	attached := l.guard != nil
	binaryNeverAnswered := attached && !l.started.Load()
	switch {
	case text == "":
		return fmt.Errorf("%s has ended (%v)", l.stderr.program, l.cmd.ProcessState)
	case code == sshFailed && !l.greeted && l.stderr.program == "ssh":
		return loginFailure(text)
	case code > 0 && code < firstSignalCode && binaryNeverAnswered:
		return fmt.Errorf("%s%s", text, libraryAdvice())
	}
	return errors.New(text)
}

// stderrTail keeps the last bytes that ssh or srun has written to its standard error.
type stderrTail struct {
	program string

	mu   sync.Mutex
	tail []byte
}

func (c *stderrTail) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tail = append(c.tail, b...)
	c.tail = c.tail[max(len(c.tail)-maxStderrBytes, 0):]
	return len(b), nil
}

// String returns the text as one line.
func (c *stderrTail) String() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return strings.Join(strings.Fields(string(c.tail)), " ")
}

// remark returns the text as the end of an error about an ssh that still runs, or "".
func (c *stderrTail) remark() string {
	if text := c.String(); text != "" {
		return "; " + c.program + " has said: " + text
	}
	return ""
}
