package leases

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"farm/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/scheduler"
)

func TestReleasedWorkerLosesNoFilesOfACheckpoint(t *testing.T) {
	l := newLeader(t)
	l.step(&scheduler.RaiseLevel{Level: scheduler.Checkpoints})
	l.step(&scheduler.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1, Has: []string{"arch:amd64", "kind:program"}})
	value, chunks := chunk.Split([]byte("content"))
	l.step(&scheduler.Upload{Hash: chunks[0].Hash, Bytes: chunks[0].Bytes})
	body, _ := proto.Marshal(&api.Work{KeepFiles: true})
	l.step(&scheduler.Submit{ID: "a", Kind: scheduler.Run, Body: body, Options: &scheduler.TaskOptions{Work: "program", Needs: []string{"kind:program"},
		Attached: &scheduler.Attachments{Program: []scheduler.Executable{{Arch: "amd64", Content: value}}}}})
	x := &Session{worker: "w", incarnation: 1}
	ask := func(knowsFiles bool, data string, files *api.Manifest) (*api.CheckpointReply, *scheduler.SaveCheckpoint) {
		return x.Checkpoint(l.s, &api.CheckpointRequest{Number: 1, Task: "a", Attempt: 1, Data: []byte(data), Files: files, KnowsFiles: knowsFiles}, 0)
	}
	if reply, c := ask(false, "data", nil); c == nil {
		t.Errorf("level 3 refuses a released worker: %v", reply)
	}
	l.step(&scheduler.RaiseLevel{Level: scheduler.CheckpointFiles})
	if reply, _ := ask(true, "data", &api.Manifest{Size: 1, Hashes: make([]byte, chunk.HashBytes)}); !reply.GetMissing() {
		t.Errorf("the reply for missing chunks is %v", reply)
	}
	files := transfer.EncodeManifest(&value)
	_, c := ask(true, "data", files)
	l.step(c)
	if reply, _ := ask(true, "", nil); !proto.Equal(reply.Files, files) {
		t.Errorf("a new worker loads %v", reply)
	}
	for _, data := range []string{"", "data"} {
		if reply, _ := ask(false, data, nil); !strings.Contains(reply.GetError().GetMessage(), "upgrade it") {
			t.Errorf("a released worker gets %v for %q", reply, data)
		}
	}
}
