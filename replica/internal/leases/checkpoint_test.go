package leases

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/scheduler/record"
)

func TestCheckpointKeepsItsFiles(t *testing.T) {
	l := newLeader(t)
	l.step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1, Has: []string{"arch:amd64", "kind:program"}})
	value, chunks := chunk.Split([]byte("content"))
	l.step(&record.Upload{Hash: chunks[0].Hash, Bytes: chunks[0].Bytes})
	body, _ := proto.Marshal(&api.Work{KeepFiles: true})
	l.step(&record.Submit{ID: "a", Kind: record.Run, Body: body, Options: &record.TaskOptions{Work: "program", Needs: []string{"kind:program"},
		Attached: &record.Attachments{Program: []record.Executable{{Arch: "amd64", Content: value}}}}})
	x := &Session{worker: "w", incarnation: 1}
	ask := func(data string, files *api.Manifest) (*api.CheckpointReply, *record.SaveCheckpoint) {
		return x.Checkpoint(l.s, &api.CheckpointRequest{Number: 1, Task: "a", Attempt: 1, Data: []byte(data), Files: files}, 0)
	}
	if reply, _ := ask("data", &api.Manifest{Size: 1, Hashes: make([]byte, chunk.HashBytes)}); !reply.GetMissing() {
		t.Errorf("the reply for missing chunks is %v", reply)
	}
	files := transfer.EncodeManifest(&value)
	_, c := ask("data", files)
	l.step(c)
	if reply, _ := ask("", nil); !proto.Equal(reply.Files, files) {
		t.Errorf("the worker loads %v", reply)
	}
}
