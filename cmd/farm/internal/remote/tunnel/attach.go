package tunnel

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"
)

// lastWords is the time for which Attach still reads its input after the worker has closed a
// session. Farewell is not valid data of a session, so the worker closes the session at its first
// bytes, and Attach needs this time to see the rest.
const lastWords = time.Second

// dismissTimeout is the time that the worker of an allocation has to end after its session.
const dismissTimeout = 8 * time.Second

// Attach joins a session of ssh with the worker that its Hello names, and returns when one of them
// ends. errs gets what a new worker prints outside the tunnel, such as a crash.
func Attach(in io.Reader, out, errs io.Writer) error {
	var hello Hello
	if err := receive(in, &hello); err != nil {
		return fmt.Errorf("read the request of the client: %w", err)
	}
	if hello.Allocation != "" {
		return attachOnce(hello, in, out, errs)
	}
	worker, err := call(hello, false)
	if errors.Is(err, syscall.ECONNREFUSED) { // the worker does not exist yet
		if _, err = startWorker(hello, errs); err == nil {
			worker, err = call(hello, false)
		}
	}
	if err != nil {
		return err
	}
	defer worker.Close()
	if !<-relay(worker, in, out) { // no Farewell, so the worker waits for another session
		return nil
	}
	return dismiss(hello)
}

// attachOnce is Attach in an allocation. Slurm kills the worker when this process ends, so
// attachOnce first waits for the worker's end.
func attachOnce(hello Hello, in io.Reader, out, errs io.Writer) error {
	exited, err := startWorker(hello, errs)
	if err != nil {
		return err
	}
	signal.Ignore(syscall.SIGTERM, syscall.SIGPIPE) // Slurm signals all processes, and the worker needs its tunnel to return its attempts
	worker, err := call(hello, false)
	if err != nil {
		return err
	}
	defer worker.Close()
	over := relay(worker, in, out)
	farewell := <-over
	_ = dismiss(hello) // the worker may have ended
	select {
	case err = <-exited:
	case <-time.After(dismissTimeout):
	}
	if err != nil {
		fmt.Fprintln(errs, "the worker has ended:", err)
	}
	if !farewell && err == nil { // a busy client can be late
		select {
		case farewell = <-over:
		case <-time.After(dismissTimeout):
		}
	}
	if farewell {
		return nil
	}
	// Nobody else releases the allocation if the machine of the client has crashed.
	return exec.Command("scancel", "--quiet", hello.Allocation).Run()
}

// relay copies the bytes of one session. The channel gets an element at the end of each direction,
// which is true for an input that has ended with Farewell.
func relay(worker net.Conn, in io.Reader, out io.Writer) <-chan bool {
	over := make(chan bool, 2)
	go func() { over <- passInput(worker, in) }()
	go func() {
		_ = copyAll(out, worker) // each error is the end of the session
		time.Sleep(lastWords)
		over <- false
	}()
	return over
}

// dismiss tells the worker that its client has ended.
func dismiss(hello Hello) error {
	last, err := call(hello, true)
	if err != nil {
		return err
	}
	return last.Close()
}

// call connects to the worker. With farewell, it tells the worker to end instead of beginning a
// session.
func call(hello Hello, farewell bool) (net.Conn, error) {
	conn, err := net.DialUnix("unix", nil, hello.socket())
	if err != nil {
		return nil, err
	}
	if err = checkOwner(conn); err == nil {
		err = send(conn, visit{hello.Key, farewell})
	}
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	return conn, nil
}

// startWorker starts the worker, and returns a channel for its end. It inherits its socket, which
// therefore accepts a call at once. Its secrets travel through its standard input.
func startWorker(hello Hello, errs io.Writer) (<-chan error, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	listener, err := net.ListenUnix("unix", hello.socket())
	if err != nil {
		return nil, err
	}
	defer listener.Close()
	socket, err := listener.File()
	if err != nil {
		return nil, err
	}
	defer socket.Close()
	cmd := exec.Command(program, append([]string{"worker", "--" + WorkerFlag}, hello.Args...)...)
	// The wrapper makes exec use a pipe. If the worker inherited the file itself, the session of
	// ssh would stay open as long as the worker runs.
	cmd.Stderr = struct{ io.Writer }{errs}
	cmd.ExtraFiles = []*os.File{socket}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: hello.Allocation == ""} // Slurm may find its processes by their group
	input, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start the worker: %w", err)
	}
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	return exited, send(input, hello)
}

// passInput copies the input to the worker, and reports whether it has ended with Farewell. It
// reads to the end even if the worker does not.
func passInput(worker io.Writer, in io.Reader) bool {
	farewell := []byte(Farewell + "\n")
	buffer := make([]byte, 64<<10)
	var tail []byte
	for {
		n, err := in.Read(buffer)
		_, _ = worker.Write(buffer[:n])
		tail = append(tail, buffer[max(n-len(farewell), 0):n]...)
		tail = tail[max(len(tail)-len(farewell), 0):]
		if err != nil {
			return bytes.Equal(tail, farewell)
		}
	}
}
