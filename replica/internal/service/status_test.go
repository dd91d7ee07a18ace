package service

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/scheduler/record"
)

// The largest possible number of workers and handlers fits into a status message.
func TestStatusOfManyHandlers(t *testing.T) {
	has := make([]string, record.MaxHas)
	for i := range has {
		has[i] = record.NeedHandler + strings.Repeat("h", 128)
	}
	st := &api.Status{}
	for range record.MaxWorkers {
		st.Workers = append(st.Workers, &api.WorkerInfo{Id: strings.Repeat("w", 128), Has: has})
	}
	limitLabels(st.Workers)
	if n := proto.Size(st); n > api.MaxMessage-1<<10 || len(st.Workers[0].Has) != len(has) {
		t.Errorf("%d bytes, and the first worker has %d handlers", n, len(st.Workers[0].Has))
	}
}

func TestNodesOfOneHostShareTheirDisk(t *testing.T) {
	node := func(address string, space uint64) *api.NodeInfo {
		return &api.NodeInfo{Raft: address, Room: space, LeastRoom: 100}
	}
	for want, nodes := range map[uint64][]*api.NodeInfo{
		300: {node("a:1", 1000), node("a:2", 1000), {Raft: "a:3"}},
		600: {node("a:1", 1000), node("b:1", 700), {Raft: "c:1"}},
		0:   {node("a:1", 1000), node("b:1", 50)},
	} {
		if got := usableDiskSpace(nodes); got != want {
			t.Errorf("%v: %d, want %d", nodes, got, want)
		}
	}
}
