package service

import (
	"testing"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"

	"farm/internal/api"
	"farm/internal/base/text"
)

// The waiter of a task would crash the node if the end of a job could reach it.
func TestNoRequestContainsTheKeyOfAJob(t *testing.T) {
	request := protowire.AppendString(protowire.AppendTag(nil, 1, protowire.BytesType), jobKey("j"))
	var wait api.Wait
	if err := text.NewCodec(text.Repair).Unmarshal(mem.BufferSlice{mem.SliceBuffer(request)}, &wait); err == nil && wait.Id == jobKey("j") {
		t.Errorf("a client can wait for the task %q", wait.Id)
	}
}
