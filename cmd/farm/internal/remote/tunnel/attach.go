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

// Attach runs on the host, once for each session. The worker is another process, which listens on a
// local socket and outlives a broken session. An input that ends with Farewell means that the
// client has ended for good, so Attach then tells the worker to end too.

// farewellTimeout is the time for which Attach still reads its input after the worker has closed a
// session. Farewell is not valid data of a session, so the worker closes the session at its first
// bytes, and Attach needs this time to see the rest.
const farewellTimeout = time.Second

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
		return attachInAllocation(hello, in, out, errs)
	}
	worker, err := openSession(hello)
	if errors.Is(err, syscall.ECONNREFUSED) { // the worker does not exist yet
		if _, err = startWorker(hello, errs); err == nil {
			worker, err = openSession(hello)
		}
	}
	if err != nil {
		return err
	}
	defer worker.Close()
	if farewell := <-relay(worker, in, out); !farewell { // the worker waits for another session
		return nil
	}
	return dismiss(hello)
}

// attachInAllocation is Attach in an allocation. Slurm kills the worker when this process ends, so
// attachInAllocation first waits for the worker's end.
func attachInAllocation(hello Hello, in io.Reader, out, errs io.Writer) error {
	exited, err := startWorker(hello, errs)
	if err != nil {
		return err
	}
	// Slurm signals all processes, and the worker needs its tunnel to return its attempts.
	signal.Ignore(syscall.SIGTERM, syscall.SIGPIPE)
	worker, err := openSession(hello)
	if err != nil {
		return err
	}
	defer worker.Close()
	relayEnded := relay(worker, in, out)
	farewell := <-relayEnded
	_ = dismiss(hello) // the worker may have ended
	select {
	case err = <-exited:
	case <-time.After(dismissTimeout):
	}
	if err != nil {
		fmt.Fprintln(errs, "the worker has ended:", err)
	}
	if !farewell && err == nil { // the Farewell of a busy client can be late
		select {
		case farewell = <-relayEnded:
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
	ended := make(chan bool, 2)
	go func() { ended <- passInput(worker, in) }()
	go func() {
		_ = copyAll(out, worker) // each error is the end of the session
		time.Sleep(farewellTimeout)
		ended <- false
	}()
	return ended
}

// dismiss tells the worker that its client has ended.
func dismiss(hello Hello) error {
	conn, err := call(hello, attachRequest{Key: hello.Key, Farewell: true})
	if err != nil {
		return err
	}
	return conn.Close()
}

// openSession connects to the worker for a new session.
func openSession(hello Hello) (net.Conn, error) { return call(hello, attachRequest{Key: hello.Key}) }

// call connects to the socket of the worker, and sends the request.
func call(hello Hello, request attachRequest) (net.Conn, error) {
	conn, err := net.DialUnix("unix", nil, hello.socket())
	if err != nil {
		return nil, err
	}
	if err = checkOwner(conn); err == nil {
		err = send(conn, request)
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
	// With ssh, the worker must outlive this process. In an allocation it stays in the process
	// group, by which Slurm may find it.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: hello.Allocation == ""}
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
	var tail []byte // the last bytes of the input, as many as farewell has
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
