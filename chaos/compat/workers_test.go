package compat

import (
	"bufio"
	"bytes"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
)

// startWorker starts a command "farm worker" and waits until it has joined. stop ends it with
// SIGTERM, and so does the end of the test.
func startWorker(t *testing.T, cmd *exec.Cmd) (stop func()) {
	t.Helper()
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = commandTimeout
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	stop = sync.OnceFunc(func() {
		_ = cmd.Cancel() // the worker may have ended with its context
		_ = cmd.Wait()   // the same context would be its error
		if !cmd.ProcessState.Success() {
			t.Errorf("farm worker ended with %v: %s", cmd.ProcessState, &stderr)
		}
	})
	t.Cleanup(stop)
	line, err := bufio.NewReader(stdout).ReadString('\n')
	if !strings.HasPrefix(line, "ready name=") {
		t.Fatalf("farm worker printed %q, not that it is ready: %v", line, err)
	}
	return stop
}

// side is one of the two versions in a mixed farm.
type side struct {
	name   string // also of its worker machine, and the value of that machine's label "side"
	binary string
}

// join starts the worker machine of a side until the test ends.
func (m *mixed) join(s side) {
	m.t.Helper()
	token := s.name + ".token"
	m.writeFile(token, m.output(s.binary, "token", "create", "--worker"))
	line := args{
		"worker", "--join", strings.Join(m.nodes.Addrs(), ","), "--token-file", token,
		"--name", s.name, "--label", "side=" + s.name, "--label", "machine=yes", "--slots", "1",
	}
	startWorker(m.t, m.prepare(s.binary, append(line, allowAll(m.t)...)...))
}

// shoutProgram reads an input file and a shared file, creates a file, and reaches its worker in
// other ways too: with an argument, its progress and a subtask.
const shoutProgram = `package shout

import ("farm"; "os"; "strings")

func Shout(path string) (string, error) {
	note, err := farm.ReadFile("note.txt")
	if err != nil { return "", err }
	text, err := os.ReadFile(path)
	if err != nil { return "", err }
	farm.Progress(1, 2)
	farm.Submit(farm.Task{ID: farm.Arg("child"), Source: "6 * 7"})
	loud := strings.ToUpper(string(note) + string(text))
	return loud, os.WriteFile(path+".loud", []byte(loud), 0o666)
}
`

// checkWork lets a client run a command and a program on a worker machine. The program contains a
// part of the farm that has compiled it, so it has the version of the client.
func (m *mixed) checkWork(phase string, client, worker side) {
	m.t.Helper()
	for name, text := range map[string]string{"shout/shout.go": shoutProgram, "note.txt": "note ", "input": "one"} {
		m.writeFile(name, text)
	}
	id := strings.Join([]string{phase, client.name, "on", worker.name}, "-")
	common := args{"--label", "side=" + worker.name, "--files", "input", "--file", "note.txt", "--out-dir", id}
	run := func(verb string, rest ...string) string {
		return m.output(client.binary, slices.Concat(args{verb}, common, rest)...)
	}
	m.expectOutput(id+": the command", run("run", "--shell", "--", "cat note.txt {} | tee {}.copy"), "note one")
	m.expectOutput(id+": the program", run("map", "--arg", "child="+id, "--call", "Shout", "./shout"), `"NOTE ONE"`)
	m.expectOutput(id+": its subtask", m.output(client.binary, "task", "wait", id), "42")
	for name, want := range map[string]string{"input.copy": "note one", "input.loud": "NOTE ONE"} {
		m.expectOutput(id+": the file "+name, readText(m.t, m.dir, id+"/"+name), want)
	}
}
