package console

import (
	"errors"
	"io"
	"strings"
	"testing"

	"farm/tasks"
)

func TestProgramOutputIsExactOrFails(t *testing.T) {
	for _, c := range []struct {
		first string
		cut   bool
		want  error
	}{{"a", false, nil}, {"ab", false, nil}, {"abc", false, errOutputRepeated}, {"x", false, errOutputRepeated}, {"a", true, errOutputCut}} {
		var file strings.Builder
		o := NewProgramOutput(&Streams{Out: &file, Err: io.Discard})
		o.Add(&tasks.Output{Attempt: 1, Data: []byte(c.first)})
		o.Add(&tasks.Output{Attempt: 2, Data: []byte("a")})
		o.Finish(&tasks.Info{Attempt: 2, Stdout: "ab", StdoutCut: c.cut})
		if !errors.Is(o.Err(), c.want) || c.want == nil && file.String() != "ab" {
			t.Errorf("%+v: %q, %v", c, &file, o.Err())
		}
	}
}
