package leases

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/scheduler/record"
)

// A cell gets the results of its dependencies, up to a total size.
func TestDependencies(t *testing.T) {
	l := newLeader(t)
	l.step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
	const size = 500 << 10
	fit := MaxDependencyBytes / size
	var after []string
	for i := range fit + 2 {
		id := fmt.Sprint("d", i)
		after = append(after, id)
		l.step(&record.Submit{ID: id, Kind: record.Run})
		outcome, err := proto.Marshal(&api.Outcome{Value: bytes.Repeat([]byte("1"), size)})
		if err != nil {
			t.Fatal(err)
		}
		l.step(&record.Complete{Task: id, Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Success, Outcome: outcome})
	}
	l.step(&record.Submit{ID: "cell", Kind: record.Run, Options: &record.TaskOptions{Timing: record.Timing{After: after, AfterWhen: record.AllSucceeded}}})
	for i, d := range dependencies(l.s, l.s.Task("cell")) {
		switch {
		case d.Task != after[i]:
			t.Errorf("result %d is of task %s", i, d.Task)
		case i < fit && (len(d.Value) != size || d.Missing != ""):
			t.Errorf("result %d has %d bytes: %s", i, len(d.Value), d.Missing)
		case i >= fit && (d.Value != nil || !strings.Contains(d.Missing, fmt.Sprint(MaxDependencyBytes))):
			t.Errorf("result %d beyond the limit has %d bytes: %s", i, len(d.Value), d.Missing)
		}
	}
}
