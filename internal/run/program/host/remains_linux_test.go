package host

import (
	"bufio"
	"errors"
	"os"
	"os/exec"
	"testing"

	"farm/internal/run/program/protocol"
	"farm/internal/wire/frame"
)

// TestMain lets the test binary be a program.
func TestMain(m *testing.M) {
	if worker != nil {
		Register("leave", leave)
		Serve(false)
	}
	os.Exit(m.Run())
}

func leave(what string) (err error) {
	switch what {
	case "goroutine":
		go func() { select {} }()
	case "temp":
		_, err = os.MkdirTemp("", "")
	case "file":
		err = os.WriteFile("new", nil, 0o600)
	}
	return err
}

func request(job, rate string, folder protocol.FolderState, inputs ...string) *protocol.Request {
	r := &protocol.Request{Job: job, Args: map[string]string{"rate": rate}, Call: "leave", Folder: folder}
	for _, in := range inputs {
		r.Inputs = append(r.Inputs, []byte(`"`+in+`"`))
	}
	return r
}

// askAsReleasedWorker returns the responses of one process. It must answer all requests, or end with exitProtocol.
// Its temporary folder has a file, as if an init function had written it.
func askAsReleasedWorker(t *testing.T, requests ...*protocol.Request) (responses []*protocol.Response) {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	executable, err := os.Executable()
	must(err)
	childIn, out, err := os.Pipe()
	must(err)
	in, childOut, err := os.Pipe()
	must(err)
	cmd := exec.CommandContext(t.Context(), executable)
	cmd.Dir, cmd.ExtraFiles = t.TempDir(), []*os.File{childIn, childOut}
	tempDir := t.TempDir()
	must(os.WriteFile(tempDir+"/from-init", nil, 0o600))
	cmd.Env = []string{protocol.Variable + "=false 67108864", "TMPDIR=" + tempDir, "HOME=" + tempDir}
	must(errors.Join(cmd.Start(), childIn.Close(), childOut.Close()))
	frames := bufio.NewReader(in)
	_, _, err = frame.Read(frames, frame.MaxBytes)
	must(err)
	for _, r := range requests {
		b, err := frame.End(r.Append(frame.Start(nil, protocol.FrameRequest)))
		must(err)
		_, err = out.Write(b)
		must(err)
		kind, body, err := frame.Read(frames, frame.MaxBytes)
		if err != nil {
			break
		}
		response, err := protocol.ReadResponse(body, len(r.Inputs))
		if kind != protocol.FrameResponse || err != nil || response.Lingering {
			t.Fatalf("frame %d: %+v, %v", kind, response, err)
		}
		responses = append(responses, response)
		if response.Spent {
			break
		}
	}
	must(out.Close())
	if err := cmd.Wait(); cmd.ProcessState.ExitCode() != exitProtocol {
		t.Errorf("the process has ended with %v", err)
	}
	must(in.Close())
	return responses
}

// A released worker shares processes between jobs, and empties the temporary folder whenever it prepares the private one.
func TestProcessRefusesWhatAReleasedWorkerWouldSpoil(t *testing.T) {
	first := request("a", "1", protocol.FolderPrepared, "")
	for name, c := range map[string]struct {
		next     *protocol.Request
		answered bool
	}{
		"same job":        {request("a", "1", protocol.FolderUnchanged, ""), true},
		"other job":       {request("b", "1", protocol.FolderUnchanged, ""), false},
		"other argument":  {request("a", "2", protocol.FolderUnchanged, ""), false},
		"prepared folder": {request("a", "1", protocol.FolderForOneCall, ""), false},
	} {
		if got := askAsReleasedWorker(t, first, c.next); (len(got) == 2) != c.answered {
			t.Errorf("%s: %d responses", name, len(got))
		}
	}
	for _, left := range []string{"goroutine", "temp", "file"} {
		inputs := []string{"", left, ""}
		got := askAsReleasedWorker(t, request("a", "1", protocol.FolderPrepared, inputs...))
		if len(got) != 1 || !got[0].Spent || len(got[0].Results) != 2 {
			t.Errorf("%q: %+v", inputs, got)
		}
	}
}
