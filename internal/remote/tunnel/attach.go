package tunnel

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"syscall"
	"time"
)

// lastWords is the time for which Attach still reads after the worker has closed a session. The worker does that when
// it gets the beginning of Farewell.
const lastWords = time.Second

// Attach joins a session of ssh with the worker that its Hello names, and returns when one of them ends. errs gets
// what a new worker prints outside the tunnel, such as a crash.
func Attach(in io.Reader, out, errs io.Writer) error {
	var hello Hello
	if err := receive(in, &hello); err != nil {
		return fmt.Errorf("read the request of the client: %w", err)
	}
	worker, err := call(hello, false)
	if errors.Is(err, syscall.ECONNREFUSED) {
		if err = startWorker(hello, errs); err == nil {
			worker, err = call(hello, false)
		}
	}
	if err != nil {
		return err
	}
	defer worker.Close()
	over := make(chan bool, 2) // whether the input has ended with Farewell
	go func() { over <- passInput(worker, in) }()
	go func() {
		_ = copyAll(out, worker) // each error is the end of the session
		time.Sleep(lastWords)
		over <- false
	}()
	if !<-over {
		return nil
	}
	last, err := call(hello, true)
	if err != nil {
		return err
	}
	return last.Close()
}

// call connects to the worker.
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

// startWorker starts the worker in a session of its own. It inherits its socket, which therefore accepts a call at
// once. Its secrets travel through its standard input.
func startWorker(hello Hello, errs io.Writer) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	listener, err := net.ListenUnix("unix", hello.socket())
	if err != nil {
		return err
	}
	defer listener.Close()
	socket, err := listener.File()
	if err != nil {
		return err
	}
	defer socket.Close()
	cmd := exec.Command(program, append([]string{"worker", "--" + WorkerFlag}, hello.Args...)...)
	cmd.Stderr = struct{ io.Writer }{errs} // a file of the session would keep it open for as long as the worker runs
	cmd.ExtraFiles = []*os.File{socket}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	input, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start the worker: %w", err)
	}
	go func() { _ = cmd.Wait() }() // the client notices the end of the worker
	return send(input, hello)
}

// passInput copies the input to the worker, and reports whether it has ended with Farewell. It reads to the end even if
// the worker does not.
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
