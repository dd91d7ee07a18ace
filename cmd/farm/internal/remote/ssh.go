package remote

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	"farm/cmd/farm/internal/remote/tunnel"
)

const (
	// greetingTimeout limits the time from the start of ssh to the greeting of the host.
	greetingTimeout = time.Minute
	// maxNoiseBytes limits what the user's shell can print before the greeting.
	maxNoiseBytes = 1 << 20
	// exitTimeout is the time that ssh has to explain itself after its output has ended.
	exitTimeout = 2 * time.Second
	// maxComplaintBytes limits the end of ssh's standard error that an error quotes.
	maxComplaintBytes = 1000
)

// sshOptions override the user's settings where these are meant for a login. The limits of time also end a process
// whose client was killed while the network was down.
var sshOptions = []string{"-T", "-a", "-x", "-o", "BatchMode=yes", "-o", "ClearAllForwardings=yes", "-o", "RemoteCommand=none",
	"-o", "ControlMaster=no", "-o", "ConnectTimeout=20", "-o", "ServerAliveInterval=10", "-o", "ServerAliveCountMax=3"}

// login is one process of ssh. It is a tunnel.Link.
type login struct {
	cmd        *exec.Cmd
	kill       context.CancelFunc
	exited     chan struct{}
	input      *os.File
	output     *os.File
	lines      *bufio.Reader // of output
	complaints complaints
	guard      *exec.Cmd // nil before attach
}

// startLogin runs a command on a host, until ctx ends. ssh gets a session of its own, because Ctrl-C must not cut the
// tunnel through which the worker learns of it.
func startLogin(ctx context.Context, host, command string) (*login, error) {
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
	l := &login{exited: make(chan struct{}), input: input, output: output, lines: bufio.NewReader(output)}
	ctx, l.kill = context.WithCancel(ctx)
	context.AfterFunc(ctx, func() { _ = output.Close() })
	l.cmd = exec.CommandContext(ctx, "ssh", slices.Concat(sshOptions, []string{"--", host, command})...)
	l.cmd.Stdin, l.cmd.Stdout, l.cmd.Stderr = stdin, stdout, &l.complaints
	l.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	l.cmd.Cancel = func() error { return syscall.Kill(-l.cmd.Process.Pid, syscall.SIGKILL) } // with the ssh of a jump host
	l.cmd.WaitDelay = exitTimeout / 2
	if err := l.cmd.Start(); err != nil {
		l.kill()
		_ = input.Close()
		return nil, err
	}
	go func() {
		_ = l.cmd.Wait() // explain reads the state
		close(l.exited)
	}()
	return l, nil
}

// greet waits for the greeting of the host.
func (l *login) greet() (greeting, error) {
	if err := l.output.SetReadDeadline(time.Now().Add(greetingTimeout)); err != nil {
		return greeting{}, err
	}
	var said string // the newest line of the user's shell, which may refuse the login
	for noise := 0; noise < maxNoiseBytes; {
		line, err := l.lines.ReadSlice('\n')
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return greeting{}, fmt.Errorf("it has not answered within %v", greetingTimeout)
		} else if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
			return greeting{}, fmt.Errorf("%w%s", l.explain(), said)
		}
		if g, ok := parseGreeting(string(line)); ok {
			return g, g.check()
		}
		noise += len(line)
		if text := strings.TrimSpace(string(line)); text != "" {
			said = fmt.Sprintf("; its last words were %.200q", text)
		}
	}
	return greeting{}, errors.New("its shell prints too much")
}

// install copies the binary to a host that has greeted. It is the last use of the login.
func (l *login) install(b *binary) error {
	go func() {
		_, _ = io.Copy(l.input, io.MultiReader(strings.NewReader(stepInstall+"\n"), b.content())) // the host checks the size
		_ = l.input.Close()
	}()
	<-l.exited
	if !l.cmd.ProcessState.Success() {
		return l.explain()
	}
	return nil
}

// attach makes a host that has greeted run tunnel.Attach. First it starts a guard: a shell that writes the farewell
// into the tunnel if this process dies, because only then does its input end.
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

func (l *login) Read(b []byte) (int, error)        { return l.lines.Read(b) }
func (l *login) Write(b []byte) (int, error)       { return l.input.Write(b) }
func (l *login) SetReadDeadline(t time.Time) error { return l.output.SetReadDeadline(t) }

// Close ends the reads. ssh keeps running until stop, so that it can explain why a session has ended.
func (l *login) Close() error { return l.output.Close() }

// stop ends ssh and the guard, without a farewell.
func (l *login) stop() {
	l.kill()
	<-l.exited
	if l.guard != nil {
		_ = l.guard.Process.Kill()
		_ = l.guard.Wait() // it was killed
	}
	_ = l.input.Close()
}

// sshFailed is the exit code with which ssh reports its own errors.
const sshFailed = 255

// explain returns the reason why the output of ssh has ended.
func (l *login) explain() error {
	select {
	case <-l.exited:
	case <-time.After(exitTimeout):
		return errors.New("it does not answer")
	}
	text, code := l.complaints.String(), l.cmd.ProcessState.ExitCode()
	switch {
	case text == "":
		return fmt.Errorf("ssh has ended (%v)", l.cmd.ProcessState)
	case code == sshFailed && (strings.Contains(text, "Permission denied") || strings.Contains(text, "Host key verification failed")):
		return fmt.Errorf("%s (farm cannot answer questions of ssh: it needs a known host, and a key or an open ControlMaster)", text)
	case code > 0 && code != sshFailed && l.guard != nil:
		return fmt.Errorf("%s%s", text, libraryAdvice())
	}
	return errors.New(text)
}

// complaints keeps the end of a standard error.
type complaints struct{ tail []byte }

func (c *complaints) Write(b []byte) (int, error) {
	c.tail = append(c.tail, b...)
	c.tail = c.tail[max(len(c.tail)-maxComplaintBytes, 0):]
	return len(b), nil
}

// String returns the text as one line.
func (c *complaints) String() string { return strings.Join(strings.Fields(string(c.tail)), " ") }
