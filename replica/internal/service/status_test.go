package service

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"farm/api"
	"farm/scheduler"
)

// The largest possible number of workers and handlers fits into a status message.
func TestStatusOfManyHandlers(t *testing.T) {
	has := make([]string, scheduler.MaxHas)
	for i := range has {
		has[i] = scheduler.NeedHandler + strings.Repeat("h", 128)
	}
	st := &api.Status{}
	for range scheduler.MaxWorkers {
		st.Workers = append(st.Workers, &api.WorkerInfo{Id: strings.Repeat("w", 128), Has: has})
	}
	limitLabels(st.Workers)
	if n := proto.Size(st); n > api.MaxMessage-1<<10 || len(st.Workers[0].Has) != len(has) {
		t.Errorf("%d bytes, and the first worker has %d handlers", n, len(st.Workers[0].Has))
	}
}
