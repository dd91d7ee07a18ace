package apiconv

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/scheduler/record"
)

func TestReadAtCopiesNothing(t *testing.T) {
	options := &record.TaskOptions{Sharing: &record.Sharing{Imports: []record.Import{{Name: "a"}}}}
	other, _ := proto.Marshal(&api.Work{ReadAt: 9}) // as an input, it must not count
	for _, want := range []uint64{0, 1, 1 << 40} {
		body, err := proto.Marshal(&api.Work{Source: `import "ns/a"; a.N`, Input: other, ReadAt: want})
		if err != nil {
			t.Fatal(err)
		}
		task := &record.Task{Kind: record.Run, Body: body, Options: options}
		var got uint64
		if n := testing.AllocsPerRun(10, func() { got = ReadAt(task) }); got != want || n > 0 {
			t.Errorf("index %d with %v allocations, want %d with none", got, n, want)
		}
		task.Body = append(body, 0x80)
		if ReadAt(task) != 0 {
			t.Errorf("a damaged body has the index %d", ReadAt(task))
		}
	}
}
